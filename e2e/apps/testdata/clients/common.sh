set -euo pipefail

# Prints the address of the node that has published a TCP port.
node_with() {
  local node
  for node in $NODES; do
    if timeout 1 bash -c "</dev/tcp/$node/$1" 2>/dev/null; then
      echo "$node"
      return
    fi
  done
  echo "no node accepts connections at port $1" >&2
  return 1
}

# Fails unless the input matches a regular expression.
expect() {
  local input
  input=$(cat)
  [[ $input =~ $1 ]] || { echo "unexpected response: ${input:0:1000}" >&2; return 1; }
}

setup() { :; }
