package kubernetes

import (
	_ "embed" // for fields.txt
	"strings"
	"sync"

	"github.com/drover-io/drover/jobspecs/internal/hclgen"
)

//go:embed fields.txt
var fieldsText string

// kindsSection lists kinds instead of fields.
const kindsSection = "Kinds"

// sections returns the parsed table. Callers must not modify it.
var sections = sync.OnceValue(func() []*hclgen.Section { return hclgen.ParseFieldTable(fieldsText) })

// sectionOf returns the section for the struct with the given name, or nil.
func sectionOf(name string) *hclgen.Section {
	for _, s := range sections() {
		if len(s.Name) == len(name) && strings.EqualFold(s.Name, name) {
			return s
		}
	}
	return nil
}
