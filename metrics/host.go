package metrics

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

const procDir = "/proc"

// host is a reading of the machine's resources. A part that cannot be read is nil or empty, and has no series.
type host struct {
	stat    procfs.Stat
	memory  procfs.Meminfo
	load    *procfs.LoadAvg
	dataDir disk
}

func readHost(proc, dataDir string) *host {
	h := &host{dataDir: readDisk(dataDir)}
	if fs, err := procfs.NewFS(proc); err == nil {
		h.stat, _ = fs.Stat()
		h.memory, _ = fs.Meminfo()
		h.load, _ = fs.LoadAvg()
	}
	return h
}

// optional returns a value that the kernel may not report.
func optional(v *uint64) float64 {
	if v == nil {
		return only(false, 0)
	}
	return float64(*v)
}

// uptime returns the seconds since the machine booted.
func (h *host) uptime() float64 {
	return only(h.stat.BootTime > 0, max(0, float64(time.Now().Unix())-float64(h.stat.BootTime)))
}

// busySeconds returns the time that a CPU has worked. User time includes that of guests.
func busySeconds(s procfs.CPUStat) float64 {
	return s.User + s.Nice + s.System + s.IRQ + s.SoftIRQ + s.Steal
}

func hostSeries() []series[host] {
	return []series[host]{
		gauge("drover_host_cpu_cores", "cores", "CPU cores of the machine.",
			func(h *host) float64 { return only(len(h.stat.CPU) > 0, float64(len(h.stat.CPU))) }),
		counter("drover_host_cpu_seconds_total", "Time that the machine's cores were busy, summed over all cores.",
			func(h *host) float64 { return only(len(h.stat.CPU) > 0, busySeconds(h.stat.CPUTotal)) }),
		gauge("drover_host_load1", "", "Load average over one minute.", func(h *host) float64 {
			if h.load == nil {
				return only(false, 0)
			}
			return h.load.Load1
		}),
		gauge("drover_host_memory_size_bytes", "bytes", "Memory of the machine.",
			func(h *host) float64 { return optional(h.memory.MemTotalBytes) }),
		gauge("drover_host_memory_available_bytes", "bytes", "Memory that is free or can be reclaimed.",
			func(h *host) float64 { return optional(h.memory.MemAvailableBytes) }),
		gauge("drover_host_disk_size_bytes", "bytes", "Size of the file system that holds the data directory.",
			func(h *host) float64 { return only(h.dataDir.size > 0, h.dataDir.size) }),
		gauge("drover_host_disk_available_bytes", "bytes", "Space on that file system that tasks can still use.",
			func(h *host) float64 { return only(h.dataDir.size > 0, h.dataDir.available) }),
		gauge("drover_host_uptime_seconds", "seconds", "Time since the machine booted.", (*host).uptime),
	}
}

// disk is a reading of a file system. Its size is 0 if it cannot be read.
type disk struct {
	device                string
	size, used, available float64 // bytes
	inodes, inodesUsed    float64
}

func readDisk(path string) disk {
	var st unix.Statfs_t
	if unix.Statfs(path, &st) != nil {
		return disk{}
	}
	block := float64(st.Bsize)
	return disk{size: float64(st.Blocks) * block, used: float64(st.Blocks-st.Bfree) * block,
		available: float64(st.Bavail) * block, inodes: float64(st.Files), inodesUsed: float64(st.Files - st.Ffree)}
}

// readDisks reads the file systems of the mounted block devices. It skips the mounts below dataDir, which are the
// volumes of jobs: their storage may be remote and stop responding.
func readDisks(mounts []*procfs.MountInfo, dataDir string) (disks []disk) {
	paths := map[string]string{} // first mount point by device
	for _, m := range mounts {
		if strings.HasPrefix(m.Source, "/dev/") && paths[m.Source] == "" &&
			!strings.HasPrefix(m.MountPoint, dataDir+"/") {
			paths[m.Source] = m.MountPoint
		}
	}
	for _, device := range slices.Sorted(maps.Keys(paths)) {
		if d := readDisk(paths[device]); d.size > 0 {
			d.device = device
			disks = append(disks, d)
		}
	}
	return disks
}
