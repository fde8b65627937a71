package alertsink

import (
	"encoding/json"
	"net/http"
	"slices"
	"sync"
)

// Message holds the fields of a webhook message that tests read.
type Message struct {
	Status       string // firing or resolved
	GroupKey     string
	Text         string
	CommonLabels map[string]string
}

// Sink records POST requests as messages, and counts GET requests as heartbeats. The zero value accepts all of them.
type Sink struct {
	mu         sync.Mutex
	respond    func(Message) int
	messages   []Message
	heartbeats int
}

// Respond sets the function that chooses the status of each response; nil means 200. A heartbeat is an empty Message.
// Only requests that get 200 are recorded.
func (s *Sink) Respond(status func(Message) int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.respond = status
}

// ServeHTTP implements http.Handler. Like many real servers, it repeats the path in an error response.
func (s *Sink) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var m Message
	if r.Method == http.MethodPost {
		if err := json.NewDecoder(r.Body).Decode(&m); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	status := http.StatusOK
	if s.respond != nil {
		status = s.respond(m)
	}

	switch {
	case status != http.StatusOK:
		http.Error(w, "cannot serve "+r.URL.Path, status)
	case r.Method == http.MethodPost:
		s.messages = append(s.messages, m)
	default:
		s.heartbeats++
	}
}

// Messages returns the accepted messages in order.
func (s *Sink) Messages() []Message {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.messages)
}

// Heartbeats returns the number of accepted heartbeats.
func (s *Sink) Heartbeats() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.heartbeats
}
