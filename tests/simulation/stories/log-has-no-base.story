# No backup precedes the log of a manually restored cluster. A plan that names its backup must report that.
setup prod-1
days-pass prod-1 days=1
restore-manually prod-1 age=0
write prod-1
power-fails prod-1
approve-late prod-1 meanwhile=write minutes=20 allow=healthy
