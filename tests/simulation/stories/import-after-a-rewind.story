# Only an import has the writes since a manual restore. It looks like an old file, but the plan must name it.
setup prod-1 keep=3
days-pass prod-1 days=1
grow prod-1 objects=30
days-pass prod-1 days=1
restore-manually prod-1 age=1
write prod-1
import-file prod-1 hours_old=0 file=snapshot
approve-late prod-1 meanwhile=write minutes=20 allow=none
