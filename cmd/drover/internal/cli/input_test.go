package cli

import (
	"strings"
	"testing"
)

func TestTextFromStandardInputIsDecoded(t *testing.T) {
	readers := map[string]func(*App) (string, error){
		"ReadSecret": func(a *App) (string, error) { return a.ReadSecret(t.Context(), "") },
		"ReadText": func(a *App) (string, error) {
			text, err := a.ReadText("-", 100)
			return FirstLine(text), err
		},
	}
	for name, read := range readers {
		for _, data := range []string{"ab", "\ufeffab\r\n", "\xff\xfea\x00b\x00\r\x00\n\x00"} {
			if got, err := read(&App{In: strings.NewReader(data)}); got != "ab" || err != nil {
				t.Errorf("%s of %q: got %q, %v", name, data, got, err)
			}
		}

		const want = "standard input: line 1, column 2: the text is not UTF-8; save the file as UTF-8"
		if _, err := read(&App{In: strings.NewReader("a\xe9\n")}); err == nil || err.Error() != want {
			t.Errorf("%s: got %v, want %s", name, err, want)
		}
	}
}
