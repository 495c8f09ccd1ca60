package lockclient

// Oversleep ends l's lease without its timer, as a suspension of the process does.
func (l *Lock) Oversleep() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.until = now()
}
