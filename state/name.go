package state

// NameMeaning is what the nodes' resolvers say about a name.
type NameMeaning struct {
	Name      string
	Addresses []string
	Places    []string // addresses with ports: the answer to a question for SRV records
	Namespace string   `json:"-"` // of the service
}
