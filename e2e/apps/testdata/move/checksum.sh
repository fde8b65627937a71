# Prints a container's build, and a checksum of the files that fill.sh has added to each given directory.
set -e
echo "$IMAGE"
for dir; do
  cd "$dir/kept"
  { find . -exec stat -c '%N %u:%g %a %F' {} +; find . -type f -exec stat -c '%n %Y %h' {} + -exec sha256sum {} +; } |
    sort | sha256sum
done
