package volumes

import (
	"archive/tar"
	"bytes"
	"crypto/rand"
	"encoding/gob"
	"errors"
	"io"
	"os"
	"slices"
	"strings"
)

// maxDeferredBytes limits the memory of one deferred list.
const maxDeferredBytes = 1 << 20

// deferred lists entries whose work is done at the end of an archive. A volume may have millions of directories, so all
// but the latest entries are kept in a file without a name, inside the volume.
type deferred struct {
	root *os.Root

	latest []*tar.Header
	memory int // estimated size of latest

	file    *os.File
	batches []int64 // offsets in file
	size    int64   // of file
}

// add appends the fields of h that restoreMetadata reads, and its size.
func (d *deferred) add(h *tar.Header) error {
	// The strings are substrings of a header that may be large.
	kept := &tar.Header{
		Typeflag: h.Typeflag, Name: strings.Clone(h.Name), Size: h.Size, Mode: h.Mode, Uid: h.Uid, Gid: h.Gid,
		ModTime: h.ModTime.UTC(), PAXRecords: map[string]string{},
	}
	d.memory += entryBytes + len(h.Name)
	for key, value := range h.PAXRecords {
		escapes := key == "comment" && value == escapedComment
		if escapes || strings.HasPrefix(key, xattrKey) || strings.HasPrefix(key, aclKey) {
			kept.PAXRecords[strings.Clone(key)] = strings.Clone(value)
			d.memory += entryBytes + len(key) + len(value)
		}
	}

	d.latest = append(d.latest, kept)
	if d.memory < maxDeferredBytes {
		return nil
	}
	return d.flush()
}

// flush moves the latest entries to the file.
func (d *deferred) flush() (err error) {
	if d.file == nil {
		name := ".drover-" + rand.Text()
		if d.file, err = d.root.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600); err != nil {
			return err
		}
		if err := d.root.Remove(name); err != nil {
			return err
		}
	}

	var batch bytes.Buffer
	if err := gob.NewEncoder(&batch).Encode(d.latest); err != nil {
		return err
	}
	d.latest, d.memory = nil, 0
	d.batches = append(d.batches, d.size)
	d.size += int64(batch.Len())
	_, err = batch.WriteTo(d.file)
	return err
}

// drain calls visit for each entry, from the last to the first.
func (d *deferred) drain(visit func(*tar.Header) error) error {
	for i := len(d.batches) - 1; ; i-- {
		for _, h := range slices.Backward(d.latest) {
			if err := visit(h); err != nil {
				return err
			}
		}
		d.latest = nil
		if i < 0 {
			return nil
		}

		batch := io.NewSectionReader(d.file, d.batches[i], d.size)
		if err := errors.Join(gob.NewDecoder(batch).Decode(&d.latest), d.file.Truncate(d.batches[i])); err != nil {
			return err
		}
	}
}

func (d *deferred) close() {
	if d.file != nil {
		_ = d.file.Close() // its contents are no longer needed
	}
}
