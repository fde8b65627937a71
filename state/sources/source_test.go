package sources

import (
	"fmt"
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	const sum = "d41d8cd98f00b204e9800998ecf8427e"
	for source, want := range map[string]string{
		"https://e.org/a.tgz":                       "http https://e.org/a.tgz name=a.tgz archive=tar.gz",
		"https://e.org/a.tgz//b/c?x=1&archive=zip":  "http https://e.org/a.tgz?x=1 name=a.tgz archive=zip sub=b/c",
		"https://e.org//a.jar?archive=false":        "http https://e.org//a.jar name=a.jar",
		"http://e.org/x?filename=y&checksum=" + sum: "http http://e.org/x name=y md5",
		"http://e.org/get/17?filename=y.zip":        "http http://e.org/get/17 name=y.zip archive=zip",
		"/srv/a.zip":                                "file file:///srv/a.zip name=a.zip archive=zip",
		"git::https://u:p@e.org/r//d?ref=v1&x=1":    "git https://u:p@e.org/r?x=1 sub=d ref=v1",
		"https://e.org/r.git":                       "git https://e.org/r.git",
		"git@github.com:o/r.git//d":                 "git ssh://git@github.com/o/r.git sub=d",
		"github.com/o/r":                            "git https://github.com/o/r.git",
		"github.com/o/r/d?ref=v1":                   "git https://github.com/o/r.git sub=d ref=v1",
		"git::file:///srv/r?depth=2":                "git file:///srv/r depth=2",
		"a.zip":                                     "must be a URL",
		"./a.zip":                                   "must be a URL",
		"https:///a":                                "has no host",
		"file://srv/a":                              "use file:///srv/",
		"hg::https://e.org/a":                       "hg:: is not supported",
		"https://u:secret@e.org/%zz":                `"https://e.org/%zz" is not a URL`,
		"https://e.org/a.zip//../b":                 "is outside the archive",
		"git::https://e.org/a?ref=--upload-pack=x":  "is not the name of a branch",
		"git::https://e.org/a?depth=x":              "depth must be a number",
		"https://e.org/a?archive=rar":               "archive must be false or one of",
		"https://e.org/a?filename=../b":             "without a directory",
		"https://e.org/a?checksum=sha256:" + sum:    "checksum must be",
		"https://e.org/a?checksum=file:b":           "checksum: file: must be a URL",
	} {
		s, err := Parse(source, nil)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintf("%s %s", s.Kind, s.URL)
			for _, part := range [][2]string{{"name", s.Name}, {"archive", s.Archive}, {"sub", s.Sub}, {"ref", s.Ref}} {
				if part[1] != "" {
					got += " " + part[0] + "=" + part[1]
				}
			}
			if s.Depth > 0 {
				got += fmt.Sprintf(" depth=%d", s.Depth)
			}
			if s.Checksum.Type != "" {
				got += " " + s.Checksum.Type
			}
		}
		if err == nil && got != want || err != nil && !strings.Contains(got, want) || strings.Contains(got, "secret") {
			t.Errorf("%s:\n got %s\nwant %s", source, got, want)
		}
	}
}

func TestHide(t *testing.T) {
	for source, want := range map[string]string{
		"https://me:a@b@e.org/a@b?token=x": "https://e.org/a@b?…",
		"git::ssh://git@e.org/a":           "git::ssh://e.org/a",
		"https://e.org/a":                  "https://e.org/a",
		"not a URL":                        "not a URL",
	} {
		if got := Redact(source); got != want {
			t.Errorf("%s: got %s, want %s", source, got, want)
		}
	}
}

func TestFind(t *testing.T) {
	a, b := strings.Repeat("a", 64), strings.Repeat("b", 64)
	for list, want := range map[string]string{
		a + "  x\n" + b + "  ./app\n":   b,
		a + " *x\r\n" + b + " *app\r\n": b,
		"SHA256 (app) = " + b:           b,
		b + "\n":                        b,
		"# nothing\n" + a + "  x":       "no checksum found for app",
		a + "\n" + b:                    "found multiple checksums without file names",
	} {
		c, err := Find(list, "app")
		if got := c.Sum; got != want && fmt.Sprint(err) != want {
			t.Errorf("%q: got %q, %v, want %q", list, got, err, want)
		}
	}
}
