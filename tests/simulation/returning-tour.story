# Two of three members are lost, and come back after the restore.
setup prod-1 hosts=3
back-up prod-1
write prod-1
lost-members-return prod-1 writes=3
