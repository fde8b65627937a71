package host

import (
	"bufio"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	goruntime "runtime"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// defaultMHz is the assumed core frequency if the host reports none.
const defaultMHz = 1000

// Config tells Fingerprint where to look and which configured values to report. See runtime.HostConfig.
type Config struct {
	Root         string
	DataDir      string
	Version      string
	NomadVersion string
	HostIP       string
	Hostname     string
}

// Info holds the attributes and the capacity of a host.
type Info struct {
	Attributes  map[string]string
	TotalMHz    int
	MHzPerCore  int
	MemoryBytes int64
	DiskBytes   int64 // free space
}

// Fingerprint inspects the host. It omits attributes that it cannot detect, and fails only if the size of the memory or
// the disk is unknown.
func Fingerprint(cfg Config) (Info, error) {
	if cfg.Root == "" {
		cfg.Root = "/"
	}
	f := fingerprinter{cfg: cfg, attrs: map[string]string{}}
	f.system()
	f.numa()
	info := Info{Attributes: f.attrs}
	info.TotalMHz, info.MHzPerCore = f.cpu()
	var err error
	if info.MemoryBytes, err = f.memory(); err != nil {
		return Info{}, fmt.Errorf("fingerprint memory: %w", err)
	}
	if info.DiskBytes, err = f.disk(); err != nil {
		return Info{}, fmt.Errorf("fingerprint disk of %s: %w", cfg.DataDir, err)
	}
	return info, nil
}

type fingerprinter struct {
	cfg   Config
	attrs map[string]string
}

func (f *fingerprinter) set(name, value string) {
	if value != "" {
		f.attrs[name] = value
	}
}

func (f *fingerprinter) path(p string) string { return filepath.Join(f.cfg.Root, p) }

func (f *fingerprinter) read(p string) string {
	b, err := os.ReadFile(f.path(p))
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}

// system sets the attributes for the kernel, distribution, host name, address and versions.
func (f *fingerprinter) system() {
	var u unix.Utsname
	if unix.Uname(&u) == nil {
		f.set("kernel.name", strings.ToLower(unix.ByteSliceToString(u.Sysname[:])))
		f.set("kernel.version", unix.ByteSliceToString(u.Release[:]))
		f.set("kernel.arch", unix.ByteSliceToString(u.Machine[:]))
		f.set("unique.hostname", unix.ByteSliceToString(u.Nodename[:]))
	}
	f.set("unique.hostname", f.cfg.Hostname)
	f.set("cpu.arch", goruntime.GOARCH)
	release := f.pairs("etc/os-release", "=")
	f.set("os.name", strings.Trim(release["ID"], `"'`))
	f.set("os.version", strings.Trim(release["VERSION_ID"], `"'`))
	if ip, err := netip.ParseAddr(f.cfg.HostIP); err == nil {
		f.set("unique.network.ip-address", ip.String())
	}
	f.set("os.signals", signalNames())
	f.set("drover.version", f.cfg.Version)
	f.set("nomad.version", f.cfg.NomadVersion)
	if _, err := os.Stat(f.path("sys/fs/cgroup/cgroup.controllers")); err == nil {
		f.set("os.cgroups.version", "2")
	} else if _, err := os.Stat(f.path("sys/fs/cgroup/memory")); err == nil {
		f.set("os.cgroups.version", "1")
	}
}

// signalNames lists the standard signals, separated by commas.
func signalNames() string {
	var names []string
	for sig := unix.SIGHUP; sig <= unix.SIGSYS; sig++ {
		if sig != unix.SIGSTKFLT { // unused, and not valid in a job
			names = append(names, unix.SignalName(sig))
		}
	}
	return strings.Join(names, ",")
}

// numa sets the number of NUMA nodes and the cores of each.
func (f *fingerprinter) numa() {
	const dir = "sys/devices/system/node/"
	nodes, _ := filepath.Glob(f.path(dir + "node[0-9]*")) // the pattern is valid
	for _, n := range nodes {
		name := filepath.Base(n)
		f.set("numa."+name+".cores", f.read(dir+name+"/cpulist"))
	}
	if len(nodes) > 0 {
		f.set("numa.node.count", strconv.Itoa(len(nodes)))
	}
}

// pairs parses a file of "name<sep>value" lines. The first value of a name wins.
func (f *fingerprinter) pairs(path, sep string) map[string]string {
	out := map[string]string{}
	lines := bufio.NewScanner(strings.NewReader(f.read(path)))
	for lines.Scan() {
		k, v, ok := strings.Cut(lines.Text(), sep)
		if k = strings.TrimSpace(k); ok && out[k] == "" {
			out[k] = strings.TrimSpace(v)
		}
	}
	return out
}

// cpu sets the CPU attributes and returns the total and per-core frequency in MHz. It prefers the base frequency, which
// excludes boost.
func (f *fingerprinter) cpu() (total, perCore int) {
	info := f.read("proc/cpuinfo")
	cores := 0
	for line := range strings.Lines(info) {
		if name, _, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(name) == "processor" {
			cores++
		}
	}
	if cores == 0 {
		cores = goruntime.NumCPU()
	}
	fields := f.pairs("proc/cpuinfo", ":")
	mhz := 0
	for _, name := range []string{"base_frequency", "cpuinfo_max_freq"} {
		if khz, err := strconv.Atoi(f.read("sys/devices/system/cpu/cpu0/cpufreq/" + name)); err == nil && mhz == 0 {
			mhz = khz / 1000
		}
	}
	if current, err := strconv.ParseFloat(fields["cpu MHz"], 64); err == nil && mhz == 0 {
		mhz = int(current)
	}
	if mhz <= 0 {
		mhz = defaultMHz
	}
	f.set("cpu.modelname", fields["model name"])
	f.set("cpu.numcores", strconv.Itoa(cores))
	f.set("cpu.frequency", strconv.Itoa(mhz))
	f.set("cpu.totalcompute", strconv.Itoa(mhz*cores))
	return mhz * cores, mhz
}

func (f *fingerprinter) memory() (int64, error) {
	text := f.pairs("proc/meminfo", ":")["MemTotal"]
	kb, err := strconv.ParseInt(strings.TrimSuffix(text, " kB"), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("read MemTotal in %s: %q is not a number of kB", f.path("proc/meminfo"), text)
	}
	f.set("memory.totalbytes", strconv.FormatInt(kb<<10, 10))
	return kb << 10, nil
}

// disk returns the free disk space.
func (f *fingerprinter) disk() (int64, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(f.cfg.DataDir, &st); err != nil {
		return 0, err
	}
	free := int64(st.Bavail) * st.Bsize
	f.set("unique.storage.volume", f.cfg.DataDir)
	f.set("unique.storage.bytestotal", strconv.FormatInt(int64(st.Blocks)*st.Bsize, 10))
	f.set("unique.storage.bytesfree", strconv.FormatInt(free, 10))
	return free, nil
}
