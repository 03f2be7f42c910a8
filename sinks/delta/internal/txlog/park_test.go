package txlog

import (
	"reflect"
	"testing"
)

// filled returns a value in which no field is zero, so that a field that the codec omits fails the test.
func filled(t reflect.Type, next *int64) reflect.Value {
	*next++
	v := reflect.New(t).Elem()
	switch t.Kind() {
	case reflect.Pointer:
		v.Set(filled(t.Elem(), next).Addr())
	case reflect.Struct:
		for i := range t.NumField() {
			v.Field(i).Set(filled(t.Field(i).Type, next))
		}
	case reflect.Map:
		v.Set(reflect.MakeMap(t))
		v.SetMapIndex(filled(t.Key(), next), filled(t.Elem(), next))
		v.SetMapIndex(filled(t.Key(), next), reflect.Zero(t.Elem()))
	case reflect.Slice:
		v.Set(reflect.Append(v, filled(t.Elem(), next)))
	case reflect.String:
		v.SetString("a%20\xff" + string(rune('A'+*next)))
	case reflect.Bool:
		v.SetBool(true)
	default:
		v.SetInt(-*next)
	}
	return v
}

func stateWithAllFields() *State {
	var next int64
	s := newState()
	s.Version = 7
	s.Metadata = filled(reflect.TypeFor[*Metadata](), &next).Interface().(*Metadata)
	s.Times = map[string]string{"sink": "2026-01-02T03:04:05Z"}
	for _, txn := range []*Txn{filled(reflect.TypeFor[*Txn](), &next).Interface().(*Txn), {App: "bare"}} {
		s.Txns[txn.App] = txn
	}
	for _, a := range []*Add{filled(reflect.TypeFor[*Add](), &next).Interface().(*Add), {Path: "bare"}, {Path: "file:/empty", Partition: map[string]*string{}, BaseRowID: new(int64)}} {
		s.Files[identify(a.Path, nil).Path] = a
	}
	for _, r := range []*Remove{filled(reflect.TypeFor[*Remove](), &next).Interface().(*Remove), {Path: "gone"}} {
		s.removed.recent[identify(r.Path, r.Vector)] = tombstone{r, 5}
	}
	return s
}

func TestAParkedStateIsRestoredWithAllFields(t *testing.T) {
	l := Log{State: stateWithAllFields()}
	if err := l.Park(t.TempDir()); err != nil || l.State != nil || l.Memory() != 0 {
		t.Fatalf("after Park, the state is %+v: %v", l.State, err)
	}
	l.Unpark()
	if !reflect.DeepEqual(l.State, stateWithAllFields()) {
		t.Errorf("the state is %+v", l.State)
	}
}

func TestAPackedStateIsRestoredWithAllFields(t *testing.T) {
	l := Log{State: stateWithAllFields()}
	l.Pack()
	if l.State != nil || l.parked.file != nil {
		t.Fatalf("after Pack, the state is %+v, and the file %v", l.State, l.parked.file)
	}
	l.Unpark()
	if !reflect.DeepEqual(l.State, stateWithAllFields()) {
		t.Errorf("the state is %+v", l.State)
	}
}

func TestAnUnreadableParkedStateIsNotUsed(t *testing.T) {
	l := Log{State: stateWithAllFields()}
	if err := l.Park(t.TempDir()); err != nil {
		t.Fatal(err)
	}
	if err := l.parked.file.Truncate(10); err != nil {
		t.Fatal(err)
	}
	l.Unpark()
	if l.State != nil || l.parked != nil {
		t.Errorf("the state is %+v", l.State)
	}
}

func FuzzParkedFiles(f *testing.F) {
	f.Add(appendState(nil, stateWithAllFields()))
	f.Fuzz(func(t *testing.T, data []byte) {
		first, second := State{Metadata: &Metadata{}}, State{Metadata: &Metadata{}}
		if readState(data, &first) != nil {
			return
		}
		if err := readState(appendState(nil, &first), &second); err != nil || !reflect.DeepEqual(first, second) {
			t.Errorf("%+v becomes %+v: %v", first, second, err)
		}
	})
}
