package exportfile

import "testing"

func TestStateOfEnginesIsNoExport(t *testing.T) {
	for key, want := range map[string]bool{
		"people.csv": true, "out/People.CSV.gz": true, "dt=2026-03-02/part-0.json": true, "list.xlsx": true,
		"README.md": false, "notes.gz": false, "_delta_log/0.json": false, "README.txt": false, "_checkpoints/state/1.zip": false,
		"a/.people.csv": true, "people.txt": true, "_exports/people.json": true,
		"metadata/00001.metadata.json": false, "metadata/00001.metadata.json.gz": false, "": false,
	} {
		if Is(key) != want {
			t.Errorf("Is(%q) is %v", key, !want)
		}
	}
}
