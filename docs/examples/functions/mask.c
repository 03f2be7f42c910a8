// Two functions for twgd, without a C library. Build them with
//
//   clang-22 -std=c23 --target=wasm32 -O2 -nostdlib -Wl,--no-entry -o mask.wasm mask.c
//
// and configure them as
//
//   {name: mask, wasm: mask.wasm, takes: [text], returns: text}
//   {name: luhn, wasm: mask.wasm, takes: [text], returns: boolean}

#include <stdint.h>

#define EXPORT(name) [[clang::export_name(name)]]

enum status { VALUE, NULL_VALUE, ERROR };

struct bytes {
    const char *data;
    uint32_t size;
};

// mask turns maria@example.com into m****@example.com, in place.
EXPORT("mask") enum status mask(char *text, uint32_t size, struct bytes *result) {
    if (size == 0) {
        return NULL_VALUE;
    }
    uint32_t from = 0, to = 0, characters = 0;
    for (; from < size && text[from] != '@'; from++) {
        bool starts_character = (text[from] & 0xc0) != 0x80; // in UTF-8
        characters += starts_character;
        if (characters <= 1) {
            text[to++] = text[from];
        } else if (starts_character) {
            text[to++] = '*';
        }
    }
    if (from == size) {
        static const char message[] = "not an email address";
        *result = (struct bytes){message, sizeof message - 1};
        return ERROR;
    }
    __builtin_memmove(text + to, text + from, size - from);
    *result = (struct bytes){text, to + size - from};
    return VALUE;
}

// luhn reports whether a card number has a valid check digit. It cannot fail, so it returns its value directly.
EXPORT("luhn") bool luhn(const char *text, uint32_t size) {
    uint32_t sum = 0, digits = 0;
    while (size-- > 0) {
        if (text[size] == ' ') {
            continue;
        }
        if (text[size] < '0' || text[size] > '9') {
            return false;
        }
        uint32_t digit = (text[size] - '0') * (1 + digits++ % 2);
        sum += digit > 9 ? digit - 9 : digit;
    }
    return digits > 1 && sum % 10 == 0;
}
