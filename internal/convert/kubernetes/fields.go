package kubernetes

import (
	_ "embed" // for fields.txt
	"strings"
	"sync"

	"github.com/drover-io/drover/internal/convert/fieldtable"
)

//go:embed fields.txt
var fieldsText string

// kindsSection lists kinds instead of fields.
const kindsSection = "Kinds"

// sections returns the parsed table. Callers must not modify it.
var sections = sync.OnceValue(func() []*fieldtable.Section { return fieldtable.Parse(fieldsText) })

// sectionOf returns the section for the struct with the given name, or nil.
func sectionOf(name string) *fieldtable.Section {
	for _, s := range sections() {
		if len(s.Name) == len(name) && strings.EqualFold(s.Name, name) {
			return s
		}
	}
	return nil
}
