setup prod-1 hosts=3 keep=2
days-pass prod-1 days=1
bundle-rots prod-1
