package daemon

import (
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// dropInDirs returns the directories that `systemctl edit` creates for Drover's units.
func dropInDirs() []string {
	return []string{cli.UnitPath + ".d", "/etc/systemd/system/drover-shutdown.service.d"}
}

// filesToRemove returns the files to remove, excluding the data directory. The binary is last, so that a failed
// uninstall can be repeated.
func (u *uninstallOptions) filesToRemove(a *cli.App, inv inventory, dataDir string) (files []traceView) {
	m := a.Machine
	add := func(name string, remove func() error) {
		files = append(files, traceView{Kind: "file", Name: name, remove: remove})
	}
	if target, err := os.Readlink(m.Path(a.SocketLink)); err == nil && filepath.Dir(target) == dataDir {
		add(a.SocketLink, func() error { return os.RemoveAll(m.Path(a.SocketLink)) })
	}
	record := systemEnrollment(m, dataDir)
	if _, err := os.Lstat(record.Path); err == nil && u.deleteData {
		add(record.Path, record.Remove)
	}
	if inv.foreignService {
		return files
	}
	if !inv.hasOtherAgent {
		files = append(files, u.userFiles(a)...)
	}
	names := append(dropInDirs(), m.InstalledFiles()...)
	if !slices.Contains(names, cli.ConfigDir) { // the package owns the directory, but not this file
		names = append(names, cli.FlagsFile)
	}
	names = slices.DeleteFunc(names, func(name string) bool {
		shared := name == cli.ExePath || filepath.Dir(name) == "/dev/shm"
		return !m.Exists(name) || inv.hasOtherAgent && shared
	})
	if i := slices.Index(names, cli.ExePath); i >= 0 {
		names = append(slices.Delete(names, i, i+1), cli.ExePath)
	}
	for _, name := range names {
		add(name, func() error { return os.RemoveAll(m.Path(name)) })
	}
	return files
}

// userFiles returns the shell completion and the saved contexts of the current user. With `sudo -E`, HOME belongs to
// another user, whose files are kept.
func (u *uninstallOptions) userFiles(a *cli.App) (files []traceView) {
	isOwned := func(path string) bool {
		info, err := os.Lstat(a.Machine.Path(path))
		return path != "" && err == nil && int(info.Sys().(*syscall.Stat_t).Uid) == a.Machine.UID
	}
	for _, shell := range cli.Shells() {
		if path, err := a.CompletionPath(shell); err == nil && isOwned(path) {
			files = append(files, traceView{Kind: "shell completion", Name: path,
				remove: func() error { return a.RemoveCompletion(shell, a.Machine.Path(path)) }})
		}
	}
	if dir := a.ConfigDir(); u.deleteData && isOwned(dir) {
		files = append(files, traceView{Kind: "contexts", Name: dir,
			remove: func() error { return os.RemoveAll(a.Machine.Path(dir)) }})
	}
	return files
}
