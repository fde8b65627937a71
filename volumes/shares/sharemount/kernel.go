package sharemount

import (
	"io/fs"
	"os"
	"strings"

	"github.com/drover-io/drover/state/netshare"
)

func fsType(shareType string) string {
	if shareType == netshare.SMB {
		return "cifs"
	}
	return "nfs"
}

// Supported reports whether the kernel has a client for a type of share, or may be able to load one. It loads nothing.
func Supported(shareType string) bool { return supported(os.DirFS("/"), fsType(shareType)) }

func supported(root fs.FS, name string) bool {
	loaded, err := fs.ReadFile(root, "proc/filesystems")
	if err != nil || strings.Contains(string(loaded), "\t"+name+"\n") {
		return true
	}
	if _, err := fs.Stat(root, "proc/modules"); err != nil {
		return false // the kernel cannot load modules
	}
	release, _ := fs.ReadFile(root, "proc/sys/kernel/osrelease") // without it, the next read fails
	modules, err := fs.ReadFile(root, "lib/modules/"+strings.TrimSpace(string(release))+"/modules.dep")
	return err != nil || strings.Contains(string(modules), "/"+name+".ko") // the modules may be elsewhere
}
