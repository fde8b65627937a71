package taskconfig

import (
	"crypto/sha256"
	"fmt"
)

// This file defines the file that records what volume_mount.copy_from has copied into a volume. It is in the
// volume so that moves and backups include it. Tasks can change it.

// CopyRecordName is the file in the volume's root. It has a JSON object with the Digest of each file's last copy, by path.
const CopyRecordName = ".drover-copies"

// CopyDigest identifies the content of a file.
func CopyDigest(text []byte) string { return fmt.Sprintf("%x", sha256.Sum256(text)) }
