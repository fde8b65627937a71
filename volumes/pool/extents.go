package pool

import (
	"errors"
	"fmt"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// span is a range of an image.
type span struct{ start, end int64 }

// extent is a range of an image that holds data.
type extent struct {
	span
	// address is where the range starts on the disk, or unknownAddress.
	address int64
}

const unknownAddress = -1

// From linux/fiemap.h.
const (
	ioctlFiemap     = 0xc020660b
	fiemapSync      = 0x1
	extentLast      = 0x1
	extentUnwritten = 0x800
	extentMerged    = 0x1000
	extentShared    = 0x2000
)

type fiemapExtent struct {
	logical, physical, length uint64
	_                         [2]uint64
	flags                     uint32
	_                         [3]uint32
}

type fiemap struct {
	start, length           uint64
	flags, mapped, count, _ uint32
	extents                 [1024]fiemapExtent
}

func ioctl(f *os.File, request uintptr, arg unsafe.Pointer) error {
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), request, uintptr(arg)); errno != 0 {
		return errno
	}
	return nil
}

func (*kernel) extents(f *os.File) ([]extent, error) {
	var all []extent
	m := &fiemap{flags: fiemapSync}
	for {
		m.length, m.count = 1<<62, uint32(len(m.extents))
		if err := ioctl(f, ioctlFiemap, unsafe.Pointer(m)); err != nil {
			return nil, fmt.Errorf("read the extent map of %s: %w", f.Name(), err)
		}
		if m.mapped == 0 {
			return all, nil
		}
		for _, e := range m.extents[:m.mapped] {
			x := extent{span{int64(max(e.logical, m.start)), int64(e.logical + e.length)}, unknownAddress}
			switch e.flags &^ (extentLast | extentMerged | extentShared) {
			case extentUnwritten: // reads as zeros, like a hole
				continue
			case 0:
				x.address = int64(e.physical) + x.start - int64(e.logical)
			}
			all = append(all, x)
		}
		last := m.extents[m.mapped-1]
		if last.flags&extentLast != 0 {
			return all, nil
		}
		m.start, m.flags = last.logical+last.length, 0
	}
}

// change is a range in which two images may differ.
type change struct {
	span
	hole bool // the newer image has no data there
}

// changes compares the first size bytes of two images in the pool.
func (p *Pool) changes(old, cur *os.File, size int64) ([]change, error) {
	a, errA := p.sys.extents(old)
	b, errB := p.sys.extents(cur)
	if err := errors.Join(errA, errB); err != nil {
		return nil, err
	}
	return diffExtents(a, b, size), nil
}

// diffExtents returns the ranges below size that two sorted extent maps do not share.
func diffExtents(old, cur []extent, size int64) []change {
	var out []change
	for pos := int64(0); pos < size; {
		a, b := extentAt(&old, pos, size), extentAt(&cur, pos, size)
		end := min(a.end, b.end, size)
		same := a.hole && b.hole || !a.hole && !b.hole && a.address == b.address && a.address != unknownAddress
		switch last := len(out) - 1; {
		case same:
		case last >= 0 && out[last].end == pos && out[last].hole == b.hole:
			out[last].end = end
		default:
			out = append(out, change{span{pos, end}, b.hole})
		}
		pos = end
	}
	return out
}

// mapping describes an image from some position up to end.
type mapping struct {
	end, address int64
	hole         bool
}

// extentAt returns the mapping at pos, and drops the extents before it.
func extentAt(extents *[]extent, pos, size int64) mapping {
	for len(*extents) > 0 && (*extents)[0].end <= pos {
		*extents = (*extents)[1:]
	}
	if len(*extents) == 0 {
		return mapping{end: size, hole: true}
	}
	switch e := (*extents)[0]; {
	case e.start > pos:
		return mapping{end: e.start, hole: true}
	case e.address == unknownAddress:
		return mapping{end: e.end, address: unknownAddress}
	default:
		return mapping{end: e.end, address: e.address + pos - e.start}
	}
}
