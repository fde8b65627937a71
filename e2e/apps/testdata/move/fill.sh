# Adds files that no application changes to each given directory, with all that a copy can lose.
set -e
for dir; do
  mkdir -p "$dir/kept/empty"
  cd "$dir/kept"
  head -c 3000000 /dev/urandom >random
  echo secret >'nämé with spaces'
  truncate -s 5M sparse
  ln random hard
  ln -s /etc/passwd absolute
  ln -s ../missing dangling
  chown -h 1234:5678 'nämé with spaces' dangling empty
  chmod 600 'nämé with spaces'
  chmod 2750 empty
  touch -d '2020-02-02 02:02:02' random
done
