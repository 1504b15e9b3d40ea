# A wiped member's writes are lost even if it has reached exactly the revision of the backup.
setup prod-1
reinstall prod-1
days-pass prod-1 days=1
reinstall prod-1
recover-as-advised prod-1 what=etcd-stops minutes=5
