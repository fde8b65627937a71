package apply

import "testing"

func TestIsCompose(t *testing.T) {
	for text, want := range map[string]bool{
		"\ufeff# shop\r\nservices:\r\n  job: {image: a}\r\n": true,
		"include: [web.yml]":                        true,
		"{name: shop, services: {web: {image: a}}}": true,
		`{"services": {"job": {"image": "a"}}}`:     true,

		`{"id": "a", "taskgroups": [{"services": []}]}`:           false,
		`{"job": {"a": {"meta": {"services": "b"}, "task": {}}}}`: false,
		"job \"a\" {\n  meta { b = <<E\nservices:\nE\n}\n}":       false,
	} {
		in := inputs{piped: map[string][]byte{"-": []byte(text)}}
		if got := in.isCompose("-"); got != want {
			t.Errorf("%q: got %t, want %t", text, got, want)
		}
	}
}
