package jobspecs

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/state"
)

// TestSubmission checks that the stored source reproduces the job and contains no secrets.
func TestSubmission(t *testing.T) {
	const text = `variable "image" {}
variable "names" { type = list(string) }
variable "note" {}
variable "from_env" { default = "no" }
variable "password" {
  default   = ""
  sensitive = true
}
job "a" {
  meta { all = "${var.image} ${join(",", var.names)} ${var.note}" }
  group "g" {
    task "t" {
      driver = "exec"
      config { command = "true" }
    }
  }
}
`
	in := Inputs{
		Env:  []string{"DROVER_VAR_from_env=secret", "DROVER_VAR_image=weak"},
		Vars: []string{"image=app:1", "password=secret"},
		VarFiles: []Source{
			{Name: "a.hcl", Data: []byte("# ours\nnote = <<EOT\ntwo\nlines\nEOT\npassword = \"secret\"\nother = 1\n")},
			{Name: "b.json", Data: []byte(`{"names": ["x", "${y}"]}`)},
		},
	}
	job, ds := Parse(Source{Name: "a.hcl", Data: []byte(text)}, in)
	if job == nil {
		t.Fatal(ds)
	}
	got := Submission(Source{Name: "a.hcl", Data: []byte(text)}, in)
	want := &state.Submission{Source: text, Format: state.FormatHCL, VariableFlags: map[string]string{"image": "app:1"},
		Variables: "names = [\"x\", \"$${y}\"]\nnote = <<EOT\ntwo\nlines\nEOT\n"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Fatalf("(-want +got):\n%s", diff)
	}
	again, ds := Parse(Source{Data: []byte(got.Source)}, Inputs{Strict: true, Vars: []string{"image=app:1"},
		VarFiles: []Source{{Name: "variables", Data: []byte(got.Variables)}}})
	if again == nil || again.Meta["all"] != job.Meta["all"] {
		t.Errorf("read again: %+v, %v", again, ds)
	}

	for text, format := range map[string]string{
		`{"ID": "a"}`:           state.FormatJSON,
		`{"job": {"a": {}}}`:    state.FormatJSON,
		"job \"a\" {":           state.FormatHCL, // not reached in practice, because Parse fails first
		"job \"a\" {}\r\n# two": state.FormatHCL,
	} {
		if got := Submission(Source{Data: []byte(text)}, Inputs{}); got == nil || got.Format != format {
			t.Errorf("%s: %+v", text, got)
		}
	}
}
