package kubernetes

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/drover-io/drover/jobspecs/internal/hclgen"
	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/state"
)

// copiedFile is a template block with a value of a ConfigMap.
type copiedFile struct {
	block  *hclgen.Body
	header hclgen.Body // the attributes other than the content
	data   string
	text   string // the template
}

// writeContent writes the last attributes of a template block.
func (t *task) writeContent(b *hclgen.Body, f file) {
	copied := &copiedFile{block: b, data: f.data, text: f.data}
	copied.header.Append(b)
	if !f.isTemplate {
		t.w.copiedFiles = append(t.w.copiedFiles, copied)
	}

	switch {
	case strings.TrimSpace(f.data) == "":
		copied.text = fmt.Sprintf("{{ %+q }}", f.data)
	case f.isTemplate:
	case !hclgen.CanContain(f.data):
		copied.text = encodedTemplate(f.data)
	default:
		b.SetDelimiters(f.data)
	}
	b.Set("data", copied.text)
}

// storedSize returns the bytes that a text takes in a job.
func storedSize(text string) int {
	encoded, _ := json.Marshal(text) // cannot fail for a string
	return len(encoded)
}

// finishJob sets and checks the text of a job. Files are compressed only if the job is invalid otherwise, because
// compressing those of a running job would replace its allocations.
func (c *converter) finishJob(w *workload, job *Job, file *hclgen.Body) {
	parsed, err := c.formatJob(w, job, file)
	if err != nil && w.compressFiles() {
		c.note(w.pod.field("volumes"), "the files of ConfigMaps are compressed to fit into the job, so a diff does "+
			"not show their text")
		parsed, err = c.formatJob(w, job, file)
	}
	if err == nil && w.writeChecksum(parsed) {
		_, err = c.formatJob(w, job, file)
	}
	if err == nil {
		return
	}

	remedy := "change the manifest"
	if w.copiedBytes() >= state.MaxCommandBytes/2 {
		remedy = "move large files to the image or to a volume"
	}
	c.fail(w.root.field("spec"), "the job would be invalid: "+err.Error(), remedy+", or "+w.skipHint())
}

func (c *converter) formatJob(w *workload, job *Job, file *hclgen.Body) (*state.Job, error) {
	if size := w.copiedBytes(); size > state.MaxCommandBytes {
		return nil, fmt.Errorf("its containers' files from ConfigMaps take %d KiB once encoded, and a job holds %d KiB",
			(size+1023)>>10, state.MaxCommandBytes>>10)
	}

	job.HCL = file.Bytes()
	if c.in.Parse == nil {
		return nil, nil
	}
	return c.in.Parse(*job)
}

func (w *workload) copiedBytes() (size int) {
	for _, f := range w.copiedFiles {
		size += storedSize(f.text)
	}
	return size
}

// compressFiles compresses the files that become smaller, and reports whether there are any.
func (w *workload) compressFiles() (changed bool) {
	var compressor templates.Compressor
	for _, f := range w.copiedFiles {
		if len(f.data) > templates.MaxOutput {
			continue // no node would decompress it
		}
		if text := compressor.Template(f.data); storedSize(text) < storedSize(f.text) {
			*f.block, f.text, changed = f.header, text, true
			f.block.Set("data", text)
		}
	}
	return changed
}
