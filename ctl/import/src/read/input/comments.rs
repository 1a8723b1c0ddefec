//! Replaces the comments in JSON with spaces. Kea's configuration files allow `//`, `#` and `/* */`.
//!
//! The crates `json_comments` and `json-strip-comments` would break the line numbers in the import's messages: they drop
//! the line breaks of a block comment, and report a file that ends within a string without its position.

use std::io::{self, Read};

/// A reader that replaces the comments in JSON with spaces, so that line and column numbers stay the same.
#[derive(Debug)]
pub(crate) struct CommentStrippingReader<R> {
    source: R,
    state: CommentLexerState,
}

#[derive(Debug, Clone, Copy)]
enum CommentLexerState {
    Code,
    String,
    Escape,
    Slash,
    LineComment,
    BlockComment,
    BlockCommentStar,
}

impl<R> CommentStrippingReader<R> {
    pub(crate) fn new(source: R) -> Self {
        Self {
            source,
            state: CommentLexerState::Code,
        }
    }
}

impl<R: Read> Read for CommentStrippingReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.source.read(buffer)?;
        for byte in &mut buffer[..count] {
            let (next, replacement) = match (self.state, *byte) {
                (CommentLexerState::Code, b'"') | (CommentLexerState::Escape, _) => {
                    (CommentLexerState::String, *byte)
                }
                (CommentLexerState::Code, b'/') => (CommentLexerState::Slash, b' '),
                (CommentLexerState::Code, b'#') | (CommentLexerState::Slash, b'/') => {
                    (CommentLexerState::LineComment, b' ')
                }
                (CommentLexerState::String, b'\\') => (CommentLexerState::Escape, *byte),
                (CommentLexerState::String, b'"')
                | (CommentLexerState::LineComment, b'\n' | b'\r') => {
                    (CommentLexerState::Code, *byte)
                }
                (CommentLexerState::Code | CommentLexerState::String, _) => (self.state, *byte),
                (CommentLexerState::Slash, b'*') => (CommentLexerState::BlockComment, b' '),
                // A single slash starts no comment. Pass it on, so that the JSON parser reports a syntax error.
                (CommentLexerState::Slash, _) => (CommentLexerState::Code, b'/'),
                (CommentLexerState::LineComment, _) => (CommentLexerState::LineComment, b' '),
                (CommentLexerState::BlockCommentStar, b'/') => (CommentLexerState::Code, b' '),
                (_, b'*') => (CommentLexerState::BlockCommentStar, b' '),
                (_, other) => (
                    CommentLexerState::BlockComment,
                    if other == b'\n' { other } else { b' ' },
                ),
            };
            (self.state, *byte) = (next, replacement);
        }
        Ok(count)
    }
}
