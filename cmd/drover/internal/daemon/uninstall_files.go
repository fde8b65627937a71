package daemon

import (
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/host"
)

// dropIns are the directories that `systemctl edit` creates for Drover's units.
func dropIns() []string {
	return []string{host.UnitPath + ".d", "/etc/systemd/system/drover-shutdown.service.d"}
}

// ownFiles returns the files to remove, apart from the data directory. The binary is last: a failed uninstall can be
// repeated.
func (u *uninstalling) ownFiles(a *cli.App, in inventory, dataDir string) (files []traceView) {
	m := a.Machine
	add := func(name string, remove func() error) {
		files = append(files, traceView{Kind: "file", Name: name, remove: remove})
	}
	if target, err := os.Readlink(m.Path(a.SocketLink)); err == nil && filepath.Dir(target) == dataDir {
		add(a.SocketLink, func() error { return os.RemoveAll(m.Path(a.SocketLink)) })
	}
	if in.foreignService {
		return files
	}
	if !in.others {
		files = append(files, u.userFiles(a)...)
	}
	names := append(dropIns(), m.InstalledFiles()...)
	if !slices.Contains(names, host.ConfigDir) { // the package owns the directory, but not this file
		names = append(names, host.FlagsFile)
	}
	names = slices.DeleteFunc(names, func(name string) bool {
		shared := name == host.ExePath || filepath.Dir(name) == "/dev/shm"
		return !m.Exists(name) || in.others && shared
	})
	if i := slices.Index(names, host.ExePath); i >= 0 {
		names = append(slices.Delete(names, i, i+1), host.ExePath)
	}
	for _, name := range names {
		add(name, func() error { return os.RemoveAll(m.Path(name)) })
	}
	return files
}

// userFiles are the shell completion and the saved contexts of the user who runs the command. With `sudo -E`, HOME is
// another user's, whose files stay.
func (u *uninstalling) userFiles(a *cli.App) (files []traceView) {
	mine := func(path string) bool {
		info, err := os.Lstat(a.Machine.Path(path))
		return path != "" && err == nil && int(info.Sys().(*syscall.Stat_t).Uid) == a.Machine.UID
	}
	for _, shell := range cli.Shells() {
		if path, err := a.CompletionPath(shell); err == nil && mine(path) {
			files = append(files, traceView{Kind: "shell completion", Name: path,
				remove: func() error { return a.RemoveCompletion(shell, a.Machine.Path(path)) }})
		}
	}
	if dir := a.ConfigDir(); !u.keepData && mine(dir) {
		files = append(files, traceView{Kind: "contexts", Name: dir,
			remove: func() error { return os.RemoveAll(a.Machine.Path(dir)) }})
	}
	return files
}
