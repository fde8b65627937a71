package errs

// First returns the first error that is not nil, or nil. Unlike [errors.Join], it yields a message of one line.
func First(errs ...error) error {
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}
