package cgroup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/drover-io/drover/internal/values"
)

// Cpusets pins cgroups to CPU cores with the kernel's cpuset controller.
type Cpusets struct {
	Root  string // the cpuset hierarchy with cgroup v1, the unified one with v2
	Cores []int  // available cores, in ascending order
}

// OpenCpusets finds the cpuset controller below the cgroup mount and checks that it works.
func OpenCpusets(mount string) (*Cpusets, error) {
	c := &Cpusets{Root: filepath.Join(mount, "cpuset")}
	file := "cpuset.cpus"
	if _, err := os.Stat(filepath.Join(mount, "cgroup.controllers")); err == nil {
		c.Root, file = mount, "cpuset.cpus.effective"
		if err := writeControl(filepath.Join(mount, "cgroup.subtree_control"), "+cpuset"); err != nil {
			return nil, fmt.Errorf("delegate the cpuset controller: %w", err)
		}
	}
	text, err := os.ReadFile(filepath.Join(c.Root, file))
	if err != nil {
		return nil, fmt.Errorf("find the cpuset controller: %w", err)
	}
	if c.Cores, err = values.ParseCPUList(string(text)); err != nil || len(c.Cores) == 0 {
		return nil, fmt.Errorf("read %s: %w", file, errors.Join(err, errors.New("no cores are available")))
	}
	if err := c.probe(); err != nil {
		return nil, fmt.Errorf("test the cpuset controller: %w", err)
	}
	return c, nil
}

// probe creates a cgroup, assigns it a core and removes it.
func (c *Cpusets) probe() error {
	dir, err := os.MkdirTemp(c.Root, "drover-probe-")
	if err != nil {
		return err
	}
	first := values.FormatCPUList(c.Cores[:1])
	return errors.Join(writeControl(filepath.Join(dir, "cpuset.cpus"), first), os.Remove(dir))
}

// Pin restricts the cgroup at path to cores. It returns fs.ErrNotExist if the cgroup does not exist.
func (c *Cpusets) Pin(path string, cores []int) error {
	if err := validatePath(path); err != nil {
		return err
	}
	if err := writeControl(filepath.Join(c.Root, path, "cpuset.cpus"), values.FormatCPUList(cores)); err != nil {
		return fmt.Errorf("pin to cores %s: %w", values.FormatCPUList(cores), err)
	}
	return nil
}

// writeControl writes to an existing cgroup control file.
func writeControl(file, text string) error {
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_TRUNC, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Close())
}
