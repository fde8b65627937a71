package companion

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
)

// Files in the directory of a container whose specification containerd must not know whole.
const (
	RuncName = "drover-runc" // link to our binary, which the shim takes for runc
	RealRunc = "runc"        // link to the real one; without it, that is in PATH
	SpecName = "config.json" // the whole specification
)

// runRunc becomes runc. Before a container is created it puts the whole specification into the bundle, which is in
// memory.
func runRunc(args []string) int {
	dir := filepath.Dir(args[0])
	runc, err := os.Readlink(filepath.Join(dir, RealRunc))
	if err != nil {
		runc = RealRunc
	}
	runc, err = exec.LookPath(runc)
	if i := slices.Index(args, "--bundle") + 1; err == nil && i > 0 && i < len(args) {
		err = copySpec(dir, args[i])
	}
	if err == nil {
		err = syscall.Exec(runc, append([]string{runc}, args[1:]...), os.Environ())
	}
	fmt.Fprintln(os.Stderr, RuncName+":", err)
	return 1
}

func copySpec(dir, bundle string) error {
	text, err := os.ReadFile(filepath.Join(dir, SpecName))
	if err != nil {
		return err
	}
	to := filepath.Join(bundle, SpecName)
	if err := os.Chmod(to, 0o600); err != nil {
		return err
	}
	return os.WriteFile(to, text, 0o600)
}
