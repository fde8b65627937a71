repository=docker://registry:5000/writes

setup() { tar -C /etc -czf /tmp/layer.tar.gz passwd; }
put() { skopeo copy -q --dest-tls-verify=false tarball:/tmp/layer.tar.gz "$repository:$1"; }

list() {
  tags=$(skopeo list-tags --tls-verify=false $repository | sed -n 's/^ *"\([0-9]*\)",\?$/\1/p' | sort -n)
  skopeo copy -q --src-tls-verify=false "$repository:${tags##*$'\n'}" dir:/tmp/pulled
  echo "$tags"
}
