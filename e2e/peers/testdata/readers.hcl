# Jobs can be read, but not changed.
namespace "default" {
  policy = "read"
}
