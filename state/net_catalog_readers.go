package state

// CatalogReaders returns the CreateIndex of the newest job from before level 8, or 0 if there was none. The tasks of
// those jobs may rely on seeing the default namespace in the Consul catalog.
func (s *Snapshot) CatalogReaders() uint64 { return s.meta.CatalogReaders }

func (t *tx) noteCatalogReaders() {
	for j := range t.next.Jobs() {
		t.next.meta.CatalogReaders = max(t.next.meta.CatalogReaders, j.CreateIndex)
	}
}
