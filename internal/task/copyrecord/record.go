package copyrecord

import (
	"crypto/sha256"
	"fmt"
)

// Name is the file in the volume's root. It has a JSON object with the Digest of each file's last copy, by path.
const Name = ".drover-copies"

// Digest identifies the content of a file.
func Digest(text []byte) string { return fmt.Sprintf("%x", sha256.Sum256(text)) }
