name        = "office"
type        = "smb"
source      = "//nas/office"
options     = ["vers=3.1.1", "seal"]
credentials = "nas/office"

capability {
  access_mode = "multi-node-single-writer"
}
