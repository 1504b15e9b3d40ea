# The first backup after a fall dates it. Without that backup, `latest` would go back before the fall again.
setup prod-1 keep=2
days-pass prod-1 days=1
mass-deletion prod-1 what=most
days-pass prod-1 days=2
recover-elsewhere prod-1 newest=1
