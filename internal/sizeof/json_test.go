package sizeof

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

// FuzzMeasure compares Measure with the tokens of encoding/json.
func FuzzMeasure(f *testing.F) {
	for _, text := range []string{`{}`, `[ ]`, `[{},null,0,""]`, `{"a,[":"\",{\\","b":[[1, 2],{"c":[]}]}`, `]]"\`,
		"[{\"a\":\"\xff\\ud800\",\"a\":1e999},2]"} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		got, err := JSON(text, JSONSize{len(text), len(text)})
		if err != nil || !json.Valid(text) {
			return
		}

		var want JSONSize
		dec := json.NewDecoder(bytes.NewReader(text))
		dec.UseNumber()
		count(dec, &want)
		if got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}

func count(dec *json.Decoder, s *JSONSize) {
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

func TestLimits(t *testing.T) {
	for text, want := range map[string]string{
		`[1,2]`:                             "<nil>",
		`[1,2,3]`:                           "has 3 list elements, the limit is 2",
		`[1,2,3,`:                           "has 3 list elements, the limit is 2",
		`{"a":[1,2],"b":0}`:                 "has 4 values, the limit is 3",
		strings.Repeat("[", MaxJSONDepth+1): "is nested more than 64 levels deep",
	} {
		if _, err := JSON([]byte(text), JSONSize{Values: 3, Elements: 2}); fmt.Sprint(err) != want {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
}
