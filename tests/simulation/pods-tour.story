# A worker is replaced before the plan, and another one before a late approval.
setup prod-1 keep=3
worker-is-replaced prod-1
back-up prod-1
worker-is-replaced prod-1
approve-late prod-1 meanwhile=worker-is-replaced minutes=20 allow=healthy
