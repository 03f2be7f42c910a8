package json

import "encoding/binary"

// parseTime reads the forms of RFC 3339 into microseconds: of a day, of the local calendar, or since
// 1970 in UTC, as dated and zoned say. What is finer than microseconds does not fit.
func parseTime(s []byte, dated, zoned bool) (int64, bool) {
	var days int64
	if dated {
		if len(s) < 11 || s[10]|0x20 != 't' && s[10] != ' ' {
			return 0, false
		}
		var ok bool
		if days, ok = parseDate(s[:10]); !ok {
			return 0, false
		}
		s = s[11:]
	}
	micros, s, ok := clock(s)
	if !ok {
		return 0, false
	}
	if zoned {
		offset, ok := zone(s)
		return days*86400e6 + micros - offset, ok
	}
	return days*86400e6 + micros, len(s) == 0
}

// parseDate reads 2006-01-02 as days since 1970.
func parseDate(s []byte) (int64, bool) {
	if len(s) != 10 {
		return 0, false
	}
	century := digits(s[:2])
	year, month, day, ok := pairs(s[2:], '-')
	if year += 100 * century; !ok || century < 0 || month < 1 || month > 12 || day < 1 || day > 28 && day > daysIn(year, month) {
		return 0, false
	}
	// Years begin in March here, so that the day that is there at times is their last one.
	if month -= 2; month <= 0 {
		month, year = month+12, year-1
	}
	year += 400 // no year is negative, and 400 of them have 146,097 days
	days := 365*year + year/4 - year/100 + year/400 + 367*month/12 + day
	return int64(days - 146_097 - 719_499), true
}

func daysIn(year, month int) int {
	switch {
	case month == 4 || month == 6 || month == 9 || month == 11:
		return 30
	case month != 2:
		return 31
	case year%4 == 0 && (year%100 != 0 || year%400 == 0):
		return 29
	}
	return 28
}

// clock reads 15:04:05 with or without a fraction, and returns what follows.
func clock(s []byte) (micros int64, rest []byte, ok bool) {
	if len(s) < 8 {
		return 0, nil, false
	}
	hour, minute, second, ok := pairs(s, ':')
	if !ok || hour > 23 || minute > 59 || second > 59 {
		return 0, nil, false
	}
	micros = int64(hour*3600+minute*60+second) * 1e6
	if s = s[8:]; len(s) == 0 || s[0] != '.' {
		return micros, s, true
	}
	i := 1
	fraction := int64(0)
	for ; i < len(s) && s[i] >= '0' && s[i] <= '9'; i++ {
		if i <= 6 {
			fraction = fraction*10 + int64(s[i]-'0')
		} else if s[i] != '0' {
			return 0, nil, false
		}
	}
	return micros + fraction*tens[max(7-i, 0)], s[i:], i > 1
}

// zone reads Z or an offset as microseconds.
func zone(s []byte) (int64, bool) {
	if len(s) == 1 && s[0]|0x20 == 'z' {
		return 0, true
	}
	if len(s) != 6 || s[0] != '+' && s[0] != '-' || s[3] != ':' {
		return 0, false
	}
	hours, minutes := digits(s[1:3]), digits(s[4:])
	offset := int64(hours*60+minutes) * 60e6
	if s[0] == '-' {
		offset = -offset
	}
	return offset, uint(hours) <= 23 && uint(minutes) <= 59
}

// pairs reads three numbers of two digits with separators between them.
func pairs(s []byte, separator byte) (first, second, third int, ok bool) {
	// All eight bytes are looked at in one word. What is right becomes a digit's value, or 0.
	w := binary.LittleEndian.Uint64(s) ^ (0x3030_00_3030_00_3030 | uint64(separator)*0x0000_01_0000_01_0000)
	if (w|(w+0x7676_7f_7676_7f_7676))&0x8080808080808080 != 0 {
		return 0, 0, 0, false
	}
	w = w*10 + w>>8
	return int(w & 0xff), int(w >> 24 & 0xff), int(w >> 48 & 0xff), true
}

// digits reads a number of digits only, -1 if there is anything else.
func digits(s []byte) int {
	v := 0
	for _, c := range s {
		if c < '0' || c > '9' {
			return -1
		}
		v = v*10 + int(c-'0')
	}
	return v
}
