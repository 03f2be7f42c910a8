//! A function for twgd that checks an IBAN and formats it in groups of four. Build it with
//!
//!     rustup target add wasm32-unknown-unknown
//!     rustc --edition 2024 --target wasm32-unknown-unknown --crate-type cdylib -O -C strip=symbols iban.rs
//!
//! and configure it as
//!
//!     {name: iban, wasm: iban.wasm, takes: [text], returns: text}

#[repr(C)]
pub struct Bytes {
    data: *const u8,
    size: usize,
}

const VALUE: i32 = 0;
const ERROR: i32 = 2;

/// # Safety
///
/// `data` points to `size` bytes of UTF-8, as twgd passes them for an argument of type text.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn iban(data: *const u8, size: usize, result: &mut Bytes) -> i32 {
    let text = unsafe { std::str::from_utf8_unchecked(std::slice::from_raw_parts(data, size)) };
    let (status, text) = match format(text) {
        // Nothing needs to be freed: twgd resets the memory after each row.
        Ok(formatted) => (VALUE, &*formatted.leak()),
        Err(message) => (ERROR, message),
    };
    *result = Bytes { data: text.as_ptr(), size: text.len() };
    status
}

fn format(text: &str) -> Result<String, &'static str> {
    let characters: Vec<char> = text.chars().filter(|c| !c.is_whitespace()).map(|c| c.to_ascii_uppercase()).collect();
    if !(15..=34).contains(&characters.len()) {
        return Err("an IBAN has 15 to 34 characters");
    }
    let mut remainder = 0;
    for c in characters[4..].iter().chain(&characters[..4]) {
        let n = c.to_digit(36).ok_or("an IBAN has only letters and digits")?;
        remainder = (remainder * if n < 10 { 10 } else { 100 } + n) % 97;
    }
    if remainder != 1 {
        return Err("wrong check digits");
    }
    Ok(characters.chunks(4).map(String::from_iter).collect::<Vec<_>>().join(" "))
}
