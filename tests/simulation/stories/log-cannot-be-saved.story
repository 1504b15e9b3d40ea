# The only copy of the last writes cannot be uploaded. A plan that names its backup must report that.
setup prod-1
days-pass prod-1 days=1
outage prod-1 what=snapshot
recover-as-advised prod-1 what=power-fails minutes=1500
approve-late prod-1 meanwhile=write minutes=1 allow=none
