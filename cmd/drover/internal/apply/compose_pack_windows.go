package apply

import "io/fs"

// hardLinkID returns "", so each name of a file gets its own copy.
func hardLinkID(fs.FileInfo) string { return "" }
