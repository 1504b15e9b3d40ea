# An accepted import ended the pause for an incomplete catalogue, so an emptied backup displaced the last good one.
setup prod-1 hosts=3 uids=0
back-up prod-1 turns=0
schedule-event prod-1 arrives=never turns=2
request-restore prod-1 backup=1 mode=full allow=healthy
import-file prod-1 hours_old=30 file=snapshot
lose-catalogue prod-1 turns=6
write prod-1
write prod-1 turns=4
mass-deletion prod-1 what=most turns=2
import-file prod-1 hours_old=30 file=snapshot turns=2
verify prod-1 age=0
accept prod-1 age=0 turns=6
write prod-1 turns=4
days-pass prod-1 days=4 turns=2
import-file prod-1 hours_old=0 file=snapshot
back-up prod-1 turns=3
