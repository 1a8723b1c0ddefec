//! Fills buffers with zeros.

/// Like `bytes.resize(len, 0)`, which in an unoptimised build writes one byte at a time.
pub(crate) fn resize_with_zeros(bytes: &mut Vec<u8>, len: usize) {
    const ZEROS: &[u8] = &[0; 4_096];
    bytes.truncate(len);
    bytes.reserve(len - bytes.len());
    while bytes.len() < len {
        bytes.extend_from_slice(&ZEROS[..ZEROS.len().min(len - bytes.len())]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resize_with_zeros_equals_vec_resize() {
        for len in [0, 2, 3, 4, 4_099, 4_100, 10_000] {
            let (mut bytes, mut expected) = (vec![7; 3], vec![7; 3]);
            resize_with_zeros(&mut bytes, len);
            expected.resize(len, 0);
            assert_eq!(bytes, expected, "{len} bytes");
        }
    }
}
