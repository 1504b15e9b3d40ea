# The copy for a declined plan must not outrank what the cluster did afterwards.
setup prod-1 hosts=3
back-up prod-1
write prod-1
plan-of-a-deposed-leader-is-declined prod-1
