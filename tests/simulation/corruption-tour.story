# Silent corruption. The event ends a life, so it has a tour of its own.
setup prod-1 hosts=3 keep=2
days-pass prod-1 days=1
member-is-silently-corrupt prod-1 host=n2 backups=3 catalogue=rebuilt then=logs-survive
