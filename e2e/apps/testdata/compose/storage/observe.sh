writer() {
  for path in /srv/seeded /srv/seeded/from-image /srv/anonymous /empty /absent /files/uploads; do
    show owner$path owner $path
  done
  show empty-volume ls -A /empty

  for file in /srv/seeded/from-image /srv/anonymous/log /empty/log /absent/log /files/uploads/log.txt /state.txt; do
    append $file writer
    show contents$file cat $file
  done
  touch /tmp/ready
  finish
}

reader() {
  for file in /empty/log /absent/log /files/uploads/log.txt; do
    show contents$file cat $file
    try write$file append $file
  done
  finish
}

nested() {
  show contents cat /uploads/log.txt
  show nocopy ls -A /srv/seeded
  finish
}
