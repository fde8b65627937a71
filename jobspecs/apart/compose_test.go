package apart

import (
	"strings"
	"testing"
)

const shop = `services:
  base:
    image: app:1
  web:
    extends: {service: base}
    ports: ["8080:80"]
    environment:
      MODE: ${MODE}
    volumes: ["./uploads:/srv/uploads"]
`

// TestConvert checks that the child process converts a Compose file to a valid job file, although it can open no file.
func TestConvert(t *testing.T) {
	c, err := Convert(t.Context(), ComposeRequest{Source: shop, Name: "shop"})
	if err != nil || c.Result == nil {
		t.Fatalf("%+v, %v", c, err)
	}
	job := string(c.Result.Job)
	a, err := Parse(t.Context(), Order{Source: job})
	if err != nil || a.Job == nil || a.Job.ID != "shop" || !strings.Contains(job, `volume "shop_uploads"`) {
		t.Fatalf("%+v, %v:\n%s", a, err, job)
	}
	if notes := c.Result.Notes; len(notes) == 0 || !strings.Contains(notes[0].Text, "no value for MODE") ||
		strings.Contains(notes[0].Text, ".env") {
		t.Errorf("notes: %+v", notes)
	}
}

func TestConvertProblems(t *testing.T) {
	const web = "services:\n  web:\n    image: app:1\n"
	for _, c := range []struct{ name, source, want string }{
		{"shop", web + "    env_file: web.env\n", "web.env_file refers to another file"},
		{"shop", web + "    label_file: labels\n", "web.label_file refers to another file"},
		{"shop", web + "    extends: {file: base.yml, service: a}\n", "web.extends refers to another file"},
		{"shop", "x-a: &a {env_file: a.env}\n" + web + "    <<: *a\n", "web.env_file refers to another file"},
		{"shop", web + "---\ninclude: [base.yml]\n", "include refers to another file"},
		{"shop", "services:\n\tweb: {}\n", "compose.yml:2: the line is indented with a tab"},
		{"shop", web + "    prots: []\n", "ports"},
		{"shop", " ", "the file is empty"},
		{"../shop", web, "invalid name"},
		{"", web, "invalid name"},
	} {
		got, err := Convert(t.Context(), ComposeRequest{Source: c.source, Name: c.name})
		if err != nil || got.Result != nil || !strings.Contains(got.Problem, c.want) {
			t.Errorf("%q as %q: got %+v, %v; want %q", c.source, c.name, got, err, c.want)
		}
	}
}
