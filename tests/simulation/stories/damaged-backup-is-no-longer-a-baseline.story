# Once another backup has to stay, a damaged one is no longer needed. It must still stay for three days.
setup prod-1,edge-1 hosts=3 group=1
back-up-with-wrong-clock edge-1 days=400
call-fault edge-1 target=table effect=fails percent=2
write prod-1
read-status prod-1
write edge-1
days-pass prod-1 days=1
days-pass edge-1 days=1 turns=4
call-fault edge-1 target=store effect=loses-its-response percent=21
follow-hint edge-1 number=0 turns=2
write prod-1
rebuild-catalogue edge-1
damage-object prod-1 file=manifest how=rots age=1
reinstall prod-1
follow-hint edge-1 number=1
days-pass edge-1 days=4
call-fault edge-1 target=table effect=keeps-failing percent=42
read-status edge-1
wipe edge-1
days-pass edge-1 days=1 turns=1
follow-hint edge-1 number=0
write edge-1
import-file prod-1 hours_old=0 file=cut
follow-hint prod-1 number=3
damage-object prod-1 file=snapshot how=rots age=1 turns=3
follow-hint prod-1 number=2 turns=4
accept prod-1 age=0
back-up-with-wrong-clock edge-1 days=5
follow-hint prod-1 number=0
damage-object edge-1 file=snapshot how=lost age=0
restore-manually edge-1 age=0
damage-object edge-1 file=snapshot how=lost age=5
import-file prod-1 hours_old=1000 file=snapshot
backup-states-run-twice prod-1
days-pass edge-1 days=1
damage-object edge-1 file=manifest how=rots age=2 turns=6
call-fault prod-1 target=store effect=dies-after percent=30 turns=1
change-retention prod-1 keep=4
days-pass prod-1 days=1
damage-object prod-1 file=manifest how=rots age=0
back-up-with-wrong-clock prod-1 days=5
damage-object edge-1 file=manifest how=rots age=0
follow-hint edge-1 number=0
follow-hint prod-1 number=1 turns=2
follow-hint prod-1 number=3
back-up-with-wrong-clock prod-1 days=5
remove-cluster prod-1
stop-events-are-late prod-1 seconds=30
minutes-pass edge-1 minutes=1
follow-hint edge-1 number=0
adopt edge-1 hours_old=1000 turns=2
call-fault prod-1 target=store effect=is-denied percent=78
damage-object edge-1 file=manifest how=lost age=2
write edge-1
days-pass prod-1 days=2
