//go:build unix

package apply

import (
	"fmt"
	"io/fs"
	"syscall"
)

// hardLinkID identifies a regular file that has several names. It returns "" for any other.
func hardLinkID(info fs.FileInfo) string {
	if st, ok := info.Sys().(*syscall.Stat_t); ok && st.Nlink > 1 && info.Mode().IsRegular() {
		return fmt.Sprint(st.Dev, st.Ino)
	}
	return ""
}
