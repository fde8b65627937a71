package compose

import (
	"strings"
	"testing"
)

func unattended(environ ...string) func(*Input) {
	return func(in *Input) { in.SetCommand, in.Environ = "drover var put stacks/shop/env", environ }
}

func TestUnattendedNeedsAllVariables(t *testing.T) {
	for keys, want := range map[string]string{
		"environment: {A: $X}":                 "compose.yml:5: the variable X is not set",
		"environment: {A: '${D:-d}${X}'}":      "compose.yml:5: the variable X is",
		"environment: {A: '${D:-${X}}'}":       "compose.yml:5: the variable X is",
		"environment: {A: '${X:?needed}'}":     "compose.yml:5: the variable X is",
		"environment: [SET, X]":                "compose.yml:5: the variable X is",
		"environment:\n      X:":               "compose.yml:6: the variable X is",
		"mem_limit: $X":                        "compose.yml:5: the variable X is",
		"env_file: gap.env":                    "gap.env: the variable X is",
		"init: true\ninclude: [sub/c.yml]":     "c.yml:1: the variable X is",
		"environment: {A: '${SET:-${X}}'}":     "",
		"environment: {A: '${X:-}${X-}$$X'}":   "",
		"environment: {A: '${X:+$X}${EMPTY}'}": "",
		"env_file: full.env":                   "",
	} {
		files := map[string]string{
			"compose.yml": shopWeb + "    " + keys, "sub/c.yml": "services: {db: {image: db, command: $X}}",
			"gap.env": "A=${D:-d}$X", "full.env": "A=1\nB=$A$SET${X:-}\nC='$X'\nD=\"\\$X\" # $X",
		}
		_, err := convertEncrypted(t, files, unattended("SET=1", "EMPTY="))

		switch {
		case want == "" && err == nil:
		case err == nil, want == "", !strings.Contains(err.Error(), want),
			!strings.Contains(err.Error(), "`drover var put stacks/shop/env X=…`"):
			t.Errorf("%s: got %v, want %q", keys, err, want)
		}
	}
}

func TestUnattendedStoresItsEnvironment(t *testing.T) {
	r, err := convertEncrypted(t, map[string]string{
		".env": "DERIVED=x$HOOK",
		"compose.yml": "services: {web: {image: 'app:$TAG', ports: ['$PORT:80'], " +
			"environment: [HOOK, 'URL=http://$HOOK/', D=$DERIVED, OPEN=text]}}",
	}, unattended("HOOK=sesame", "TAG=1.2.3", "PORT=8080"))
	if err != nil {
		t.Fatal(err)
	}

	if got, want := storedValues(r.Values), "http://sesame/|sesame|xsesame"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if notes := notesText(r); !strings.Contains(notes, "the values of PORT, TAG are visible") {
		t.Errorf("got the notes:\n%s", notes)
	}
}

func TestUnattendedMountsStayInCheckout(t *testing.T) {
	for keys, refused := range map[string]bool{
		"volumes: ['../web.conf:/c:ro']":                             true,
		"volumes: ['../../../../../../../../../etc/web.conf:/c:ro']": true,
		"init: true\ninclude: [sub/c.yml]":                           true,
		"volumes: ['./sub/c.yml:/c:ro', '/etc/web.conf:/d:ro']":      false,
	} {
		files := map[string]string{
			"compose.yml": shopWeb + "    " + keys,
			"sub/c.yml":   "services: {db: {image: db, volumes: ['../../web.conf:/c:ro']}}",
		}
		_, err := convertEncrypted(t, files, unattended())
		if (err != nil) != refused || (refused && !strings.Contains(err.Error(), "outside the project's directory")) {
			t.Errorf("%s: got %v", keys, err)
		}
	}
}
