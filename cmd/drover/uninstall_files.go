package main

import (
	"os"
	"path/filepath"
	"slices"
	"syscall"
)

// dropIns are the directories that `systemctl edit` creates for Drover's units.
func dropIns() []string {
	return []string{ownUnit + ".d", "/etc/systemd/system/drover-shutdown.service.d"}
}

// ownFiles returns the files to remove, apart from the data directory. The binary is last: a failed uninstall can be
// repeated.
func (u *uninstalling) ownFiles(a *app, in inventory, dataDir string) (files []traceView) {
	m := a.machine
	add := func(name string, remove func() error) {
		files = append(files, traceView{Kind: "file", Name: name, remove: remove})
	}
	if target, err := os.Readlink(m.path(a.link)); err == nil && filepath.Dir(target) == dataDir {
		add(a.link, func() error { return os.RemoveAll(m.path(a.link)) })
	}
	if in.foreignService {
		return files
	}
	if !in.others {
		files = append(files, u.userFiles(a)...)
	}
	names := append(dropIns(), m.files()...)
	if !slices.Contains(names, configDir) { // the package owns the directory, but not this file
		names = append(names, flagsFile)
	}
	names = slices.DeleteFunc(names, func(name string) bool {
		shared := name == ownExe || filepath.Dir(name) == "/dev/shm"
		return !m.has(name) || in.others && shared
	})
	if i := slices.Index(names, ownExe); i >= 0 {
		names = append(slices.Delete(names, i, i+1), ownExe)
	}
	for _, name := range names {
		add(name, func() error { return os.RemoveAll(m.path(name)) })
	}
	return files
}

// userFiles are the shell completion and the saved contexts of the user who runs the command. With `sudo -E`, HOME is
// another user's, whose files stay.
func (u *uninstalling) userFiles(a *app) (files []traceView) {
	mine := func(path string) bool {
		info, err := os.Lstat(a.machine.path(path))
		return path != "" && err == nil && int(info.Sys().(*syscall.Stat_t).Uid) == a.machine.user
	}
	for _, shell := range shells() {
		if path, err := a.completionPath(shell); err == nil && mine(path) {
			files = append(files, traceView{Kind: "shell completion", Name: path,
				remove: func() error { return a.removeCompletion(shell, a.machine.path(path)) }})
		}
	}
	if dir := a.configDir(); !u.keepData && mine(dir) {
		files = append(files, traceView{Kind: "contexts", Name: dir,
			remove: func() error { return os.RemoveAll(a.machine.path(dir)) }})
	}
	return files
}
