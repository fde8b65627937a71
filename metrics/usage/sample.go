package usage

import "time"

// Use is the resource usage of a task or node. Rates cover the time since the previous sample.
type Use struct {
	CPU         uint64 // thousandths of a core
	Throttled   uint64 // thousandths of the time spent throttled by a hard limit
	Memory      uint64 // KiB
	Processes   uint64 // includes threads
	DiskRead    uint64 // bytes per second
	DiskWritten uint64 // bytes per second
	NetIn       uint64 // bytes per second
	NetOut      uint64 // bytes per second
}

// fields is the number of values in a Use.
const fields = 8

func (u *Use) values() [fields]*uint64 {
	return [fields]*uint64{
		&u.CPU, &u.Throttled, &u.Memory, &u.Processes, &u.DiskRead, &u.DiskWritten, &u.NetIn, &u.NetOut,
	}
}

// row returns the values of u truncated to three significant digits, which is enough for a chart.
func (u Use) row() []uint64 {
	out := make([]uint64, 0, fields)
	for _, v := range u.values() {
		out = append(out, rounded(*v))
	}
	return out
}

func useOf(row []uint64) (u Use) {
	for i, v := range u.values() {
		*v = row[i]
	}
	return u
}

func rounded(v uint64) uint64 {
	unit := uint64(1)
	for v/unit >= 1000 {
		unit *= 10
	}
	return v / unit * unit
}

// Point is the usage of a series during the step that starts at Time.
type Point struct {
	Time time.Time
	Mean Use
	Max  Use // of the samples in the step
}

// History is the result of Store.Read.
type History struct {
	Step   time.Duration
	Series map[string][]Point // by name, oldest first; steps without samples are omitted
}
