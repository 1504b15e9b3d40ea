# Someone runs `kubeadm init` before the approval. The plan would keep the new keys, which no worker trusts.
setup prod-1 keys=1
days-pass prod-1 days=2
approve-late prod-1 meanwhile=reinstall minutes=20 allow=none
restore prod-1 backup=unnamed mode=full
