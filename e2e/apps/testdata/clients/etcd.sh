put() { etcdctl --endpoints etcd:2379 put "writes/$1" "$1"; }

# A key counts if all three members have it.
list() {
  for i in 0 1 2; do
    etcdctl --endpoints "etcd-$i.etcd-peers:2379" get --prefix writes/ --print-value-only
  done | sort | uniq -c | awk '$1 == 3 { print $2 }'
}
