package volumes

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"strconv"

	"golang.org/x/sys/unix"
)

const (
	tarBlock = 512
	// maxExtents keeps the sparse map of a file below the 1 MiB that archive/tar reads.
	maxExtents = 20_000
	// sparseKey stands for the prefix "GNU.sparse." of PAX records, which archive/tar refuses to write.
	sparseKey = "GNU_sparse."
)

// extent is a range of a file.
type extent struct{ offset, length int64 }

// dataExtents returns ranges of a file outside of which it has only holes.
func dataExtents(f *os.File, size int64) (data []extent) {
	minHole := int64(1)
	for offset := int64(0); offset < size; {
		start, err := f.Seek(offset, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) || err == nil && start >= size {
			break
		}
		end, holeErr := f.Seek(start, unix.SEEK_HOLE)
		if err != nil || holeErr != nil || end <= start { // the file system does not report holes
			return []extent{{0, size}}
		}
		offset = min(end, size)
		data = append(data, extent{start, offset - start})
		for ; len(data) > 2*maxExtents; minHole *= 2 {
			data = joinExtents(data, minHole)
		}
	}
	for ; len(data) > maxExtents; minHole *= 2 {
		data = joinExtents(data, minHole)
	}
	return data
}

// joinExtents joins the extents that are less than minHole apart.
func joinExtents(data []extent, minHole int64) []extent {
	out := data[:1]
	for _, e := range data[1:] {
		if last := &out[len(out)-1]; e.offset-(last.offset+last.length) < minHole {
			last.length = e.offset + e.length - last.offset
		} else {
			out = append(out, e)
		}
	}
	return out
}

// writeSparse writes a file in the sparse format 1.0 of GNU tar: a map of the extents, followed by their data.
func (p *sender) writeSparse(h *tar.Header, f *os.File, data []extent) error {
	if n := len(data); n == 0 || data[n-1].offset+data[n-1].length < h.Size {
		data = append(data, extent{h.Size, 0}) // GNU tar takes the file's size from the last extent
	}
	h.PAXRecords[sparseKey+"major"], h.PAXRecords[sparseKey+"minor"] = "1", "0"
	h.PAXRecords[sparseKey+"name"] = h.Name
	h.PAXRecords[sparseKey+"realsize"] = strconv.FormatInt(h.Size, 10)
	h.Name, h.Size = path.Join(path.Dir(h.Name), "GNUSparseFile.0", path.Base(h.Name)), 0
	sparseMap := fmt.Appendf(nil, "%d\n", len(data))
	for _, e := range data {
		sparseMap = fmt.Appendf(sparseMap, "%d\n%d\n", e.offset, e.length)
		h.Size += e.length
	}
	sparseMap = append(sparseMap, make([]byte, -len(sparseMap)&(tarBlock-1))...)
	h.Size += int64(len(sparseMap))
	if err := p.out.writeSparseHeader(p.w, h); err != nil {
		return err
	}
	if _, err := p.w.Write(sparseMap); err != nil {
		return err
	}
	for _, e := range data {
		if err := p.copyExtent(f, e); err != nil {
			return err
		}
	}
	return nil
}

// headerWriter is the destination of a tar.Writer that can also write the headers of sparse files.
type headerWriter struct {
	w      io.Writer
	header *bytes.Buffer // not nil while a header is being collected
}

// Write implements io.Writer.
func (w *headerWriter) Write(p []byte) (int, error) {
	if w.header != nil {
		return w.header.Write(p)
	}
	return w.w.Write(p)
}

// writeSparseHeader writes h through tw, and replaces sparseKey in its PAX records. No checksum covers the records.
func (w *headerWriter) writeSparseHeader(tw *tar.Writer, h *tar.Header) error {
	if err := tw.Flush(); err != nil {
		return err
	}
	w.header = new(bytes.Buffer)
	err := tw.WriteHeader(h)
	header := w.header.Bytes()
	w.header = nil
	if err != nil {
		return err
	}
	// A record is "LENGTH KEY=VALUE\n". Padding or the file's own header follows the last one.
	for records := header[tarBlock : len(header)-tarBlock]; len(records) > 0 && records[0] != 0; {
		digits, record, _ := bytes.Cut(records, []byte(" "))
		length, err := strconv.Atoi(string(digits))
		if err != nil {
			return err
		}
		if bytes.HasPrefix(record, []byte(sparseKey)) {
			copy(record, "GNU.sparse.")
		}
		records = records[length:]
	}
	_, err = w.w.Write(header)
	return err
}
