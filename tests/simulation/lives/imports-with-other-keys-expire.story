# A later snapshot is imported with new keys. The import that has the cluster's own keys outlasts its first week.
setup prod-1 keys=1
snapshots-are-archived prod-1 imports=keys,new
days-pass prod-1 days=9
