# A survivor that has shrunk on purpose is still the newest state.
setup prod-1 hosts=3
back-up prod-1
write prod-1
quorum-is-lost-after-a-clean-up prod-1
