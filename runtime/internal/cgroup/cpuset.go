package cgroup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// Cpusets keeps groups of processes on cores of their own, by the kernel's cpuset controller.
type Cpusets struct {
	Root  string // where a group's directory is made: the controller's with cgroup v1, the only one with v2
	Cores []int  // that there are to give
}

// OpenCpusets finds the cpuset controller below a mount of the cgroup file systems, "/sys/fs/cgroup", and tries it. An
// error says why cores cannot be kept apart on this node.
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
	if c.Cores, err = ParseCores(string(text)); err != nil || len(c.Cores) == 0 {
		return nil, fmt.Errorf("read %s: %w", file, errors.Join(err, errors.New("there are no cores")))
	}
	if err := c.try(); err != nil {
		return nil, fmt.Errorf("try the cpuset controller: %w", err)
	}
	return c, nil
}

// try makes a group, gives it a core and removes it.
func (c *Cpusets) try() error {
	dir, err := os.MkdirTemp(c.Root, "drover-probe-")
	if err != nil {
		return err
	}
	return errors.Join(writeControl(filepath.Join(dir, "cpuset.cpus"), FormatCores(c.Cores[:1])), os.Remove(dir))
}

// Pin keeps a group at path ("/drover/<node>/<alloc>/<task>") on cores. The error is fs.ErrNotExist when there is no
// such group. Groups that the task has made within its own follow with cgroup v2; with v1 the kernel refuses to take
// away a core that one of them has.
func (c *Cpusets) Pin(path string, cores []int) error {
	if err := checkGroup(path); err != nil {
		return err
	}
	if err := writeControl(filepath.Join(c.Root, path, "cpuset.cpus"), FormatCores(cores)); err != nil {
		return fmt.Errorf("pin to cores %s: %w", FormatCores(cores), err)
	}
	return nil
}

// writeControl writes to a file of the kernel's. It creates none.
func writeControl(file, text string) error {
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_TRUNC, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Close())
}

// maxCore bounds the numbers of cores, so that a short list cannot ask for much memory.
const maxCore = 1 << 16

// FormatCores writes cores as the kernel does: "0-2,5".
func FormatCores(cores []int) string {
	sorted := slices.Compact(slices.Sorted(slices.Values(cores)))
	var parts []string
	for i := 0; i < len(sorted); {
		last := i
		for last+1 < len(sorted) && sorted[last+1] == sorted[last]+1 {
			last++
		}
		part := strconv.Itoa(sorted[i])
		if last > i {
			part += "-" + strconv.Itoa(sorted[last])
		}
		parts = append(parts, part)
		i = last + 1
	}
	return strings.Join(parts, ",")
}

// ParseCores reads the kernel's "0-2,5". The result is ascending, each core once.
func ParseCores(text string) ([]int, error) {
	var cores []int
	for _, part := range strings.Split(strings.TrimSpace(text), ",") {
		if part = strings.TrimSpace(part); part == "" {
			continue
		}
		first, last, isRange := strings.Cut(part, "-")
		if !isRange {
			last = first
		}
		lo, err := strconv.Atoi(first)
		hi, err2 := strconv.Atoi(last)
		if err != nil || err2 != nil || lo < 0 || hi < lo || hi > maxCore {
			return nil, fmt.Errorf("%q is not a list of cores such as \"0-2,5\"", text)
		}
		for c := lo; c <= hi; c++ {
			cores = append(cores, c)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(cores))), nil
}
