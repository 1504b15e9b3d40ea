# The check ignored a backup that the catalogue omitted, unless it was verified.
setup prod-1 keep=3
back-up prod-1
back-up prod-1
lose-catalogue prod-1
damage-object prod-1 file=snapshot how=lost age=0
minutes-pass prod-1 minutes=1
