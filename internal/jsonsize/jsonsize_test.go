package jsonsize

import (
	"bytes"
	"encoding/json"
	"testing"
)

// FuzzMeasure compares Measure with the tokens of encoding/json.
func FuzzMeasure(f *testing.F) {
	for _, text := range []string{`{}`, `[ ]`, `[{},null,0,""]`, `{"a,[":"\",{\\","b":[[1, 2],{"c":[]}]}`, `]]"\`} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		got, err := Measure(text, Size{len(text), len(text)})
		if err != nil || !json.Valid(text) {
			return
		}

		var want Size
		dec := json.NewDecoder(bytes.NewReader(text))
		dec.UseNumber()
		count(dec, &want)
		if got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}

func count(dec *json.Decoder, s *Size) {
	token, _ := dec.Token()
	bracket, nested := token.(json.Delim)
	if !nested {
		return
	}
	for dec.More() {
		s.Values++
		if bracket == '[' {
			s.Elements++
		} else {
			_, _ = dec.Token()
		}
		count(dec, s)
	}
	_, _ = dec.Token()
}
