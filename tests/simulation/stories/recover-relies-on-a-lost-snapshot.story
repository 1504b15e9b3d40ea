# `recover --newest 1` chose a fallback whose snapshot was gone, and left the intact one behind.
setup prod-1 keep=3
days-pass prod-1 days=2
damage-object prod-1 file=snapshot how=lost age=0
import-file prod-1 hours_old=0 file=snapshot
recover-elsewhere prod-1 newest=1
