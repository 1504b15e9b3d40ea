# The current members lose their disks, and the continuous log has more than the third.
setup prod-1 hosts=3 log=1
days-pass prod-1 days=1
write prod-1
lagging-member-survives prod-1 others=lose-disks
