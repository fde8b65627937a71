package main

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/drover-io/drover/internal/testing/tier"
)

// podWithFile is like the job for a Deployment with a large ConfigMap, but needs no container.
const podWithFile = `job "web" {
  group "web" {
    pod {
      template_hash = "0123456789abcdef"
    }
    task "main" {
      driver = "fake"
      template {
        destination = "local/dashboard"
        data        = "{{ droverGunzip \"%s\" }}"
      }
    }
  }
}`

// The level stands for the version of Go that has compressed the file.
func TestFileThatIsCompressedDifferentlyIsUnchanged(t *testing.T) {
	tier.Slow(t, "starts an agent")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready().asDeveloper()
		apply := func(line string, level int, want string) {
			t.Helper()
			var packed bytes.Buffer
			w, _ := gzip.NewWriterLevel(&packed, level)
			_, _ = io.WriteString(w, strings.Repeat(line, 100))
			_ = w.Close()

			h.file("web.hcl", fmt.Sprintf(podWithFile, base64.StdEncoding.EncodeToString(packed.Bytes())))
			h.pipe("", "apply -f $TMP/web.hcl", 0, want)
		}

		apply("first\n", gzip.HuffmanOnly, "")
		apply("first\n", gzip.BestCompression, "unchanged")
		apply("second\n", gzip.BestCompression, "version 1")
	})
}
