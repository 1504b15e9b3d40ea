# Two histories have acknowledged writes, so the plan must offer both.
setup prod-1 hosts=3
back-up prod-1
write prod-1
members-diverge prod-1
