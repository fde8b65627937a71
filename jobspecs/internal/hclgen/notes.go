package hclgen

import "strings"

// Note describes a difference between the input of a conversion and the job file.
type Note struct {
	At   string   // the affected keys: "web.build, api.build"
	Text string   // what differs and what to do about it
	Run  []string // suggested commands
}

// Notes collects notes, and merges identical ones for several keys. The zero value is ready to use.
type Notes struct {
	notes []Note
	keys  map[string][]string // by content
	seen  map[[2]string]bool
}

func (n Note) content() string { return n.Text + "\n" + strings.Join(n.Run, "\n") }

// Add adds a note.
func (n *Notes) Add(at, text string, run ...string) {
	if n.keys == nil {
		n.keys, n.seen = map[string][]string{}, map[[2]string]bool{}
	}

	note := Note{Text: text, Run: run}
	content := note.content()
	if n.keys[content] == nil {
		n.notes = append(n.notes, note)
	}
	if id := [2]string{content, at}; !n.seen[id] {
		n.seen[id] = true
		n.keys[content] = append(n.keys[content], at)
	}
}

// List returns the notes in the order in which they were first added.
func (n *Notes) List() (all []Note) {
	for _, note := range n.notes {
		note.At = strings.Join(n.keys[note.content()], ", ")
		all = append(all, note)
	}
	return all
}
