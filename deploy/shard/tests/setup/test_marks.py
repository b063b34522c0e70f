"""Marked edits, and how they are reverted."""

import unittest

from roompin_shard import marks


def appended(text):
    return marks.apply(text, [marks.add_line(text, len(text), "ours;")])


def with_properties(text):
    return marks.apply(text, [marks.add_properties(text, ["a=1", "b=2"])])


def replaced(comment):
    return marks.apply('{ host = "old" }', [marks.replace_value(9, '"old"', '"new"', comment)])


class Marks(unittest.TestCase):
    def test_revert_restores_every_byte(self):
        for text in ["", "a", "a\n", "a\r\n", "a\n\n", "\udcff # b"]:
            self.assertEqual(marks.revert(appended(text)), text)
            self.assertEqual(marks.revert(with_properties(text)), text)
        for comment in (marks.LUA, marks.JAVASCRIPT):
            self.assertEqual(marks.revert(replaced(comment)), '{ host = "old" }')

    def test_revert_keeps_a_later_line_apart_from_an_unterminated_one(self):
        self.assertEqual(marks.revert(appended("a") + "b\n"), "a\nb\n")

    def test_revert_ignores_new_indentation_and_line_ends(self):
        text = appended("a\n").replace("ours", "\tours").replace("\n", "\r\n")
        self.assertEqual(marks.revert(text), "a\r\n")

    def test_changed_edit_loses_only_its_mark(self):
        self.assertEqual(marks.revert(appended("a\n").replace("ours", "theirs")), "a\ntheirs;\n")
        self.assertEqual(marks.revert(with_properties("").replace("a=1", "a=3")), "a=3\n")
        self.assertEqual(marks.revert(replaced(marks.LUA).replace("new", "own", 1)), '{ host = "own" }')

    def test_deleted_property_does_not_take_its_neighbour_along(self):
        text = with_properties("").replace("b=2\n", "") + "own=1\n"
        self.assertEqual(marks.revert(text), "own=1\n")

    def test_line_numbers_count_the_added_lines(self):
        text = with_properties(appended("first\n") + "second\n") + "third\n"
        self.assertEqual([marks.line_before_revert(text, line) for line in (1, 2, 3)], [1, 3, 8])
