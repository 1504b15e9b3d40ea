# Only a lagging member runs, but the others' files have every write.
setup prod-1 hosts=3
back-up prod-1
write prod-1
lagging-member-survives prod-1 others=stop
