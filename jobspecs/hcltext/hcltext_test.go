package hcltext

import (
	"encoding/binary"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/hashicorp/hcl/v2"
)

var file = File{Name: "f", Kind: JobFile, Help: "Write one."}

// encodeUTF16 returns text encoded as UTF-16.
func encodeUTF16(order binary.AppendByteOrder, text string) string {
	var b []byte
	for _, u := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, u)
	}
	return string(b)
}

// firstDiagnostic formats the first diagnostic as one line. It returns "" if there is none.
func firstDiagnostic(diags hcl.Diagnostics) string {
	if len(diags) == 0 {
		return ""
	}
	return strings.TrimSpace(diags[0].Summary + ": " + diags[0].Detail)
}

func TestDecode(t *testing.T) {
	const text = "a = \"ü€😀\"\n"
	for name, data := range map[string]string{
		"plain": text, "mark": "\ufeff" + text, "UTF-16": encodeUTF16(binary.LittleEndian, "\ufeff"+text),
		"UTF-16BE": encodeUTF16(binary.BigEndian, "\ufeff"+text),
		"Windows":  strings.ReplaceAll(text, "\n", "\r\n"), "old Mac": strings.ReplaceAll(text, "\n", "\r"),
	} {
		if got, diags := file.Decode([]byte(data)); string(got) != text || len(diags) > 0 {
			t.Errorf("%s: got %q, %v", name, got, diags)
		}
	}
	for data, want := range map[string]string{
		"a = 1\nb = \"\xfc\"": "the text is not UTF-8: Save the file as UTF-8.",
		"\x1f\x8b\x08\x00":    "This is a gzip archive, not a job file: Write one.",
		"a\x00=\x001\x00": "the text has a NUL byte, so it is binary or UTF-16 without a byte order mark: Save " +
			"the file as UTF-8.",
		"\x7fELF\x02": "This is an executable, not a job file: Write one.",
	} {
		if _, diags := file.Decode([]byte(data)); firstDiagnostic(diags) != want || len(diags) != 1 {
			t.Errorf("%q: got %v, want %s", data, diags, want)
		}
	}
	_, diags := file.Decode([]byte("a = 1\nü = \xfc"))
	if at := diags[0].Subject.Start; at != (hcl.Pos{Line: 2, Column: 5, Byte: 11}) {
		t.Errorf("got position %+v", at)
	}
}

// TestOneDiagnosticPerMistake checks that a file that is not HCL, or is nearly HCL, produces a single diagnostic with a
// fix.
func TestOneDiagnosticPerMistake(t *testing.T) {
	wrongKind := func(actual string) string { return "This is " + actual + ", not a job file: Write one." }
	const noHeredoc = "Invalid heredoc marker: "
	const badEscape = `Invalid escape sequence: To write a literal backslash, double it: "\\d".`
	const markerHint = "Write <<EOT at the end of the line, without spaces, quotes or trailing text."
	for text, want := range map[string]string{
		"services:\n  web:\n    image: x\n": "This is a Compose file, not a job file: Run it with " +
			"`drover apply -f f`. To convert it, run: drover convert f -o job.nomad.hcl",
		"---\n# x\napiVersion: v1\nkind: Pod\n": "This is a Kubernetes manifest, not a job file: Run it with " +
			"`drover apply -f f`, or check it with `drover convert -f f`.",
		"- hosts: all\n  tasks: []\n":                            wrongKind("a YAML file"),
		"[Unit]\nDescription=x\n\n[Service]\nExecStart=/bin/x\n": wrongKind("a systemd unit"),
		"title = \"x\"\n[owner]\nname = \"y\"\n":                 wrongKind("a TOML file"),
		"# syntax=docker/dockerfile:1\nFROM alpine\nRUN true\n":  wrongKind("a Dockerfile"),
		"```hcl\na = 1\n```\n":                                   wrongKind("a Markdown code block (```)"),
		"// x\n{\"a\": 1}\n":                                     wrongKind("JSON with a comment"),
		"#!/bin/sh\nset -e\n":                                    wrongKind("a script"),
		"<!DOCTYPE html>\n<html></html>\n":                       wrongKind("a web page"),
		"env {\n A = <<EOT \nx\nEOT\n}\n":                        noHeredoc + "Remove the space after <<EOT.",
		"env {\n A = <<-EOT\t\nx\nEOT\n}\n":                      noHeredoc + "Remove the space after <<-EOT.",
		"env {\n A = << EOT\nx\nEOT\n}\n":                        noHeredoc + "Remove the space between << and EOT.",
		"env {\n A = <<\"EOT\"\nx\nEOT\n}\n":                     noHeredoc + markerHint,
		"env {\n A = <<EOT x\ny\nEOT\n}\n":                       noHeredoc + markerHint,
		"a = \"C:\\data\"\n":                                     badEscape,
		"a = \"\\d+\"\n":                                         badEscape,
		"a = \"C:\\\"\nb = 1\n":                                  "",
		"env {\n A = <<EOT\nservices:\n web:\nEOT\n }\n x y\n":   "",
	} {
		_, diags := file.Parse([]byte(text))
		if want != "" && (firstDiagnostic(diags) != want || len(diags) != 1) || want == "" && !diags.HasErrors() {
			t.Errorf("%q: got %v, want %s", text, diags, want)
		}
	}
}

func TestSyntaxHints(t *testing.T) {
	for _, c := range [][2]string{
		{"a = 1\n<<<<<<< HEAD\nb = 1\n=======\n",
			"Unresolved merge conflict: Resolve the conflict and remove the conflict markers."},
		{"a = [[ .count ]]\n", "This is a Levant or Nomad Pack template, not a job file: Write one."},
		{"a\u00a0= 1\n",
			"Invalid character: U+00A0 is an invisible character that HCL does not accept. Replace it with a plain " +
				"space."},
		{"a = <<EOT\n100%%{x} <%{WORD:w}>\nEOT\n",
			"Invalid template directive: To write a literal %{, escape it as %%{."},
		{"update { stagger = \"10s\"\n  a = 1\n}\n",
			"Invalid single-line block: Start a new line after the opening brace."},
		{"a = \"${meta.x_${b}}\"\n",
			"Nested interpolation: A ${ cannot appear inside another one. Write out the full name."},
		{"job \"x-${var.y}\" {\n}\n",
			`Invalid block label: Labels cannot contain expressions. To compute a job's name, set id = "…" in the job block.`},
		{"job 'x' {\n}\n",
			"Invalid character: Single quotes are not valid. Use double quotes (\") to enclose strings."},
	} {
		if _, diags := file.Parse([]byte(c[0])); firstDiagnostic(diags) != c[1] || len(diags) != 1 {
			t.Errorf("%q: got %v, want %s", c[0], diags, c[1])
		}
	}
}

func TestQuotedNames(t *testing.T) {
	body, diags := file.Parse([]byte(`client {
  "enabled" = true // a comment
  "meta" {
    "rack"         = "1"
    "example.disk" = "ssd"
    "-"            = { "in.object" = 1 }
    _0             = "2"
    cluster.name   = "es" # with dots
  }
}`))
	if diags.HasErrors() {
		t.Fatal(diags)
	}
	client := body.Blocks[0].Body
	if client.Attributes["enabled"] == nil || client.Blocks[0].Type != "meta" {
		t.Errorf("got %+v", client)
	}
	meta := client.Blocks[0].Body.Attributes
	for name, line := range map[string]int{"rack": 4, "example.disk": 5, "-": 6, "_0": 7, "cluster.name": 8} {
		if a := meta[name]; a == nil || a.Name != name || a.NameRange.Start.Line != line {
			t.Errorf("%s is %+v", name, a)
		}
	}
	if _, diags := file.Parse([]byte("meta {\n \"a.b\" = 1\n \"a.b\" = 2\n}")); firstDiagnostic(diags) !=
		`Attribute redefined: "a.b" may be set only once.` {
		t.Errorf("got %v", diags)
	}
}

func TestKindOf(t *testing.T) {
	for text, want := range map[string]string{
		"job \"x\" {\n}": JobFile, "data_dir = \"/d\"": AgentConfig, "server {\n}": AgentConfig,
		"provider \"aws\" {\n}\n": "a Terraform configuration", "client_addr = \"0.0.0.0\"": "a Consul configuration",
		"node_pool \"x\" {\n}": PoolFile, "x = 1": "", "variable \"x\" {\n}": "",
	} {
		body, diags := file.Parse([]byte(text))
		if diags.HasErrors() || KindOf(body) != want {
			t.Errorf("%q: got %q, %v, want %q", text, KindOf(body), diags, want)
		}
	}
}
