package origin

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"io"
	"testing"

	"github.com/drover-io/drover/state"
)

func batchWithFile(data string, level int, delimiter string) *state.Job {
	var packed bytes.Buffer
	w, _ := gzip.NewWriterLevel(&packed, level)
	_, _ = io.WriteString(w, data)
	_ = w.Close()

	text := `{{ droverGunzip "` + base64.StdEncoding.EncodeToString(packed.Bytes()) + `" }}`
	file := state.Template{DestPath: "f", EmbeddedTmpl: text, LeftDelim: delimiter}
	task := state.Task{Name: "t", Templates: []state.Template{file}}
	j := &state.Job{Type: state.JobTypeBatch, TaskGroups: []state.TaskGroup{{Name: "g", Tasks: []state.Task{task}}}}
	j.TaskGroups[0].Pod = &state.Pod{Checksum: j.PodChecksum(&j.TaskGroups[0])}
	return j
}

func TestKeepCompressed(t *testing.T) {
	for name, c := range map[string]struct {
		data, delimiter string
		kept            bool
	}{
		"same content":  {"a", "{{", true},
		"other content": {"b", "", false},
		"plain text":    {"a", "[[", false},
	} {
		stored := batchWithFile("a", gzip.NoCompression, c.delimiter)
		j, want := batchWithFile(c.data, gzip.BestCompression, c.delimiter), stored
		if !c.kept {
			want = batchWithFile(c.data, gzip.BestCompression, c.delimiter)
		}

		KeepCompressed(j, stored)
		if !j.SpecEqual(want) {
			t.Errorf("%s: got the changes %v", name, state.DiffJobs(want, j))
		}
	}
}

func TestKeepCompressedDoesNotHideAnEdit(t *testing.T) {
	j := batchWithFile("a", gzip.BestCompression, "")
	j.TaskGroups[0].Pod.Checksum = "edited"
	KeepCompressed(j, batchWithFile("a", gzip.NoCompression, ""))
	if got := j.TaskGroups[0].Pod.Checksum; got != "edited" {
		t.Errorf("the checksum is %q", got)
	}
}
