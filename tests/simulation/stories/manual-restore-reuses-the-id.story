# A manual restore reuses the token of Holdfast's. Its log must not be replayed onto what Holdfast had restored.
setup prod-1,edge-1 log=1
invocations-stop prod-1 function=capture
invocations-stop prod-1 function=capture
log-runs prod-1 minutes=130 turns=3
restore-to-point prod-1 percent=100
recover-as-advised prod-1 what=power-fails minutes=1500
days-pass edge-1 days=2
log-runs edge-1 minutes=2
join-group edge-1 schedule=paused turns=1
compact prod-1
compact edge-1 turns=4
minutes-pass edge-1 minutes=1
busy-spell prod-1 size=small turns=1
restore-with-same-id prod-1 source=backup age=0
busy-spell edge-1 size=large
recover-as-advised prod-1 what=power-fails minutes=5
