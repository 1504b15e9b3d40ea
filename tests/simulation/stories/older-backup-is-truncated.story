# The source is compared with the older backups. A truncated one must not block the restore.
setup prod-1 keep=3
days-pass prod-1 days=2
damage-object prod-1 file=snapshot how=truncated age=1
recover-as-advised prod-1 what=wipe minutes=5
