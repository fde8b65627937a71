package state

// NormalizeRecoveryCode returns a recovery code as RecoveryCode prints it, whatever its case and spacing.
func NormalizeRecoveryCode(code string) (string, error) {
	secret, err := parseRecoveryCode(code)
	return formatRecoveryCode(secret), err
}

// WithBackups returns the unsealed state of a backup with other backup settings and another list of backups. code has
// opened the location and becomes the recovery code: the one in the state may have been replaced because it leaked.
func (s *Snapshot) WithBackups(settings BackupSettings, backups []*Backup, code string) (*Snapshot, error) {
	secret, err := parseRecoveryCode(code)
	if err != nil {
		return nil, err
	}

	t, recovery := s.editBackup(), s.recovery()
	recovery.Secret = secret
	tableOf[Recovery](t.next).put(t, &recovery)
	tableOf[BackupSettings](t.next).put(t, &settings)

	for _, b := range s.Backups() {
		tableOf[Backup](t.next).remove(t, b.ID)
	}
	for _, b := range backups {
		tableOf[Backup](t.next).put(t, new(*b))
	}
	return t.next, nil
}

// WithKeyring returns the unsealed state of an open cluster as that of a secure cluster.
func (s *Snapshot) WithKeyring(ring Keyring) *Snapshot {
	t := s.editBackup()
	t.putKeyring(ring)
	return t.next
}

// editBackup starts a change to a copy of a state that belongs to no store.
func (s *Snapshot) editBackup() *tx {
	t := &tx{next: s.clone(), index: s.index + 1, now: s.meta.LatestTime}
	t.next.startBranch()
	t.next.index = t.index
	return t
}

// pauseBackups keeps a restored cluster from writing to the location, where the original may still be at work.
// The original may also have found damage since its last verification in this state. The time that the volumes
// may go without a backup starts again.
func (s *Snapshot) pauseBackups() {
	settings := s.BackupSettings()
	if settings.Location == "" && len(settings.Needed) == 0 {
		return
	}

	settings.Paused, settings.Verification.Time = settings.Location != "", 0
	settings.Needed = nil
	tableOf[BackupSettings](s).insert(&settings)
}
