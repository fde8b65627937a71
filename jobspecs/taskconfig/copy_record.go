package taskconfig

import (
	"crypto/sha256"
	"fmt"
)

// CopyRecordName is the file in a volume's root that records what volume_mount.copy_from has copied into it. It has a
// JSON object with the CopyDigest of each file's last copy, by path. It is in the volume so that moves and backups
// include it. Tasks can change it.
const CopyRecordName = ".drover-copies"

// CopyDigest identifies the content of a file.
func CopyDigest(text []byte) string { return fmt.Sprintf("%x", sha256.Sum256(text)) }
